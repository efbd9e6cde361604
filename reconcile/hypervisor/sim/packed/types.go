package packed

import (
	"reflect"
	"time"
)

// kind says how a type is encoded. The names are stored.
type kind string

const (
	kindBool    kind = "bool"
	kindInt     kind = "int"
	kindUint    kind = "uint"
	kindText    kind = "text"
	kindTime    kind = "time"
	kindBytes   kind = "bytes"
	kindPointer kind = "pointer"
	kindSlice   kind = "slice"
	kindMap     kind = "map"
	kindStruct  kind = "struct"
)

// kindOf returns "" for a type that can't be stored.
func kindOf(t reflect.Type) kind {
	switch k := t.Kind(); {
	case t == reflect.TypeFor[time.Time]():
		return kindTime
	case k == reflect.Bool:
		return kindBool
	case k >= reflect.Int && k <= reflect.Int64:
		return kindInt
	case k >= reflect.Uint && k <= reflect.Uint64:
		return kindUint
	case k == reflect.String:
		return kindText
	case k == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return kindBytes
	case k == reflect.Slice:
		return kindSlice
	case k == reflect.Pointer:
		return kindPointer
	case k == reflect.Map && t.Key().Kind() == reflect.String:
		return kindMap
	case k == reflect.Struct:
		return kindStruct
	}
	return ""
}

// field is an exported field of a struct.
type field struct {
	index int
	of    reflect.Type
	path  string // such as ".Pools.Path"
	name  string // as it is listed: with its kinds, so that a field whose type has changed counts as another
}

func fieldsOf(t reflect.Type, path string) []field {
	var fields []field
	for i := range t.NumField() {
		if f := t.Field(i); f.IsExported() {
			at := path + "." + f.Name
			fields = append(fields, field{index: i, of: f.Type, path: at, name: at + " " + describe(f.Type)})
		}
	}
	return fields
}

func describe(t reflect.Type) string {
	k := kindOf(t)
	if k == kindPointer || k == kindSlice || k == kindMap {
		return string(k) + " " + describe(t.Elem())
	}
	return string(k)
}
