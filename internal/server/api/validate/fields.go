package validate

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/internal/phrase"
)

// bodyField is a field of a request's body.
type bodyField struct {
	name     string
	typ      reflect.Type
	required bool // its tag has neither omitempty nor omitzero
}

type bodyFields []bodyField

// fieldsOf returns the JSON fields of a struct, including those of embedded structs.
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

// Suggest returns the suffix for a message about an unknown name: the most similar of names, or else all of them.
func Suggest(name string, names []string) string {
	fields := make(bodyFields, len(names))
	for i, known := range names {
		fields[i] = bodyField{name: known, typ: reflect.TypeFor[string]()}
	}
	return fields.suggest(name, "")
}

func (fields bodyFields) byName(name string) (bodyField, bool) {
	for _, f := range fields {
		if f.name == name {
			return f, true
		}
	}
	return bodyField{}, false
}

// isNullable reports whether encoding/json writes null for the zero value of the field.
func (f *bodyField) isNullable() bool {
	switch f.typ.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map, reflect.Interface:
		return true
	}
	return false
}

// maxComparedName is the length of the longest name for which edit distances are computed.
const maxComparedName = 100

// suggest returns a message suffix for an unknown name. It tries another spelling, a field of a nested object and a
// similar name, and otherwise lists the known fields.
func (fields bodyFields) suggest(name, at string) string {
	for _, f := range fields {
		if normalizeName(f.name) == normalizeName(name) {
			return fmt.Sprintf(": it is written %q", f.name)
		}
	}
	if path := fields.findNested(name, at); path != "" {
		return ": it belongs into " + path
	}
	if len(name) <= maxComparedName {
		typos := func(f bodyField) int { return phrase.Typos(normalizeName(name), normalizeName(f.name)) }
		if best, found := phrase.Nearest(fields, 1+len(name)/3, typos); found {
			return fmt.Sprintf(": did you mean %q?", best.name)
		}
	}
	var names []string
	for _, f := range fields {
		names = append(names, f.name)
	}
	if len(names) == 0 {
		return ", nor any other"
	}
	return ": there is " + strings.Join(names, ", ")
}

// findNested returns the path of a field with that name one level further down, or "".
func (fields bodyFields) findNested(name, at string) string {
	for _, f := range fields {
		t := f.typ
		if t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
		if t.Kind() != reflect.Struct || kindOf(t) == "" {
			continue
		}
		for _, inner := range fieldsOf(t) {
			if normalizeName(inner.name) == normalizeName(name) {
				return at + "." + f.name + "." + inner.name
			}
		}
	}
	return ""
}

// normalizeName removes differences in case and word separators.
func normalizeName(name string) string {
	return strings.ToLower(strings.NewReplacer("_", "", "-", "", " ", "").Replace(name))
}

// printablePath shortens and quotes a path that a caller supplied, so that it can't forge other parts of a message.
func printablePath(path string) string {
	const limit = 200
	if len(path) > limit {
		path = path[:limit] + "..."
	}
	if quoted := strconv.Quote(path); quoted != `"`+path+`"` {
		return quoted
	}
	return path
}
