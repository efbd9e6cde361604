package expr

// kind is the outermost part of a type.
type kind string

// The kinds, as messages call them.
const (
	kindAny    kind = "any value"
	kindNull   kind = "null"
	kindBool   kind = "a bool"
	kindNumber kind = "a number"
	kindString kind = "a string"
	kindList   kind = "a list"
	kindMap    kind = "a map"
)

// typ is the static type of a value. A value of any type may turn out to be null.
type typ struct {
	kind    kind
	element *typ            // of a list or map
	attrs   map[string]*typ // of a map that is an object, whose keys are known
	numeric bool            // it is a string that may spell a number, and so may stand for one
}

var (
	anything = &typ{kind: kindAny}
	aNull    = &typ{kind: kindNull}
	aBool    = &typ{kind: kindBool}
	aNumber  = &typ{kind: kindNumber}
	aString  = &typ{kind: kindString}
	aText    = &typ{kind: kindString, numeric: true}
)

func listOf(element *typ) *typ { return &typ{kind: kindList, element: element} }
func mapOf(element *typ) *typ  { return &typ{kind: kindMap, element: element} }

// fits reports whether a value of this type may be usable where one of that kind is needed.
func (t *typ) fits(k kind) bool {
	return k == kindAny || t.kind == kindAny || t.kind == k || k == kindNumber && t.numeric
}

// mayEqual reports whether values of two types can be equal.
func (t *typ) mayEqual(other *typ) bool {
	return t.isOpen() || other.isOpen() || t.kind == other.kind && (t.attrs == nil && other.attrs == nil || t == other)
}

func (t *typ) isOpen() bool { return t.kind == kindAny || t.kind == kindNull }

// elements returns the type of the elements of a collection.
func (t *typ) elements() *typ {
	if t.element == nil {
		return anything
	}
	return t.element
}

// either returns the type of a value that has one of the types.
func either(types ...*typ) *typ {
	common := aNull
	for _, t := range types {
		switch {
		case t.kind == kindNull:
		case common.kind == kindNull:
			common = t
		case !common.mayEqual(t) || common.kind != t.kind:
			return anything
		case t.element != nil:
			common = &typ{kind: t.kind, element: either(common.element, t.element)}
		case t.numeric:
			common = t
		}
	}
	return common
}
