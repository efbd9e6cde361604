package api

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"github.com/agext/levenshtein"
)

// bodyField is a field of a request's body.
type bodyField struct {
	name     string
	typ      reflect.Type
	required bool // it is always written, also when it is empty
}

type bodyFields []bodyField

// fieldsOf returns the fields of a struct, those of embedded ones among them.
func fieldsOf(t reflect.Type) bodyFields {
	var fields bodyFields
	for i := range t.NumField() {
		f := t.Field(i)
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case f.Anonymous && name == "":
			fields = append(fields, fieldsOf(f.Type)...)
		case f.IsExported() && name != "-":
			fields = append(fields, bodyField{name: name, typ: f.Type, required: !strings.Contains(options, "omit")})
		}
	}
	return fields
}

// namedFields are fields of which only the names matter.
func namedFields(names []string) bodyFields {
	fields := make(bodyFields, len(names))
	for i, name := range names {
		fields[i] = bodyField{name: name, typ: reflect.TypeFor[string]()}
	}
	return fields
}

func (fields bodyFields) byName(name string) (bodyField, bool) {
	for _, f := range fields {
		if f.name == name {
			return f, true
		}
	}
	return bodyField{}, false
}

// nullable reports whether a program that writes its own value as JSON writes null for an empty one.
func (f *bodyField) nullable() bool {
	switch f.typ.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map, reflect.Interface:
		return true
	}
	return false
}

// longestField is how long a name may be that is compared with others.
const longestField = 100

// advice names the field that was probably meant: another spelling, one of an object inside or beside, else what there
// is.
func (fields bodyFields) advice(name, at string) string {
	for _, f := range fields {
		if loose(f.name) == loose(name) {
			return fmt.Sprintf(": it is written %q", f.name)
		}
	}
	if place := fields.inside(name, at); place != "" {
		return ": it belongs into " + place
	}
	best, least := "", 1+len(name)/3
	var names []string
	for _, f := range fields {
		names = append(names, f.name)
		if len(name) > longestField {
			continue
		}
		if d := levenshtein.Distance(loose(name), loose(f.name), nil); d <= least && (best == "" || d < least) {
			best, least = f.name, d
		}
	}
	switch {
	case best != "":
		return fmt.Sprintf(": did you mean %q?", best)
	case len(names) == 0:
		return ", nor any other"
	}
	return ": there is " + strings.Join(names, ", ")
}

// inside finds a field by its exact name in the objects of these fields.
func (fields bodyFields) inside(name, at string) string {
	for _, f := range fields {
		t := f.typ
		if t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
		if t.Kind() != reflect.Struct || kindOf(t) == "" {
			continue
		}
		for _, inner := range fieldsOf(t) {
			if loose(inner.name) == loose(name) {
				return at + "." + f.name + "." + inner.name
			}
		}
	}
	return ""
}

// loose is a name without what people write in different ways.
func loose(name string) string {
	return strings.ToLower(strings.NewReplacer("_", "", "-", "", " ", "").Replace(name))
}

// printablePlace keeps what a caller wrote from looking like something else in a message.
func printablePlace(place string) string {
	const most = 200
	if len(place) > most {
		place = place[:most] + "..."
	}
	if quoted := strconv.Quote(place); quoted != `"`+place+`"` {
		return quoted
	}
	return place
}
