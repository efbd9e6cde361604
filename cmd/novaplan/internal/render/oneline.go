package render

import (
	"reflect"
	"strings"
)

// inOneLine returns a value of package wire in whose strings line breaks are written as \n. A name from a spec or a
// host could otherwise pass for lines of novaplan's own. It copies v only if there is a line break.
func inOneLine[T any](v *T) *T {
	if !hasLineBreak(reflect.ValueOf(v)) {
		return v
	}
	return withEditedJSON(v, strings.NewReplacer(`\\`, `\\`, `\n`, `\\n`).Replace)
}

func hasLineBreak(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.String:
		return strings.Contains(v.String(), "\n")
	case reflect.Pointer, reflect.Interface:
		return hasLineBreak(v.Elem())
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Field(i).CanInterface() && hasLineBreak(v.Field(i)) {
				return true
			}
		}
	case reflect.Slice:
		for i := range v.Len() {
			if hasLineBreak(v.Index(i)) {
				return true
			}
		}
	case reflect.Map:
		for entry := v.MapRange(); entry.Next(); {
			if hasLineBreak(entry.Key()) || hasLineBreak(entry.Value()) {
				return true
			}
		}
	}
	return false
}
