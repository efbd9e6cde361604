package specdiff

import (
	"bytes"
	"maps"
	"reflect"
	"slices"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hcltext"
)

var (
	sourceType  = reflect.TypeFor[spec.Source]()
	secretType  = reflect.TypeFor[spec.Secret]()
	addressType = reflect.TypeFor[spec.Address]()
)

// equal is reflect.DeepEqual for addressable parts of specs, except that it ignores positions and how secrets are
// sealed. Every plan calls it for every instance, so it avoids allocations.
func equal(a, b reflect.Value) bool {
	switch a.Kind() {
	case reflect.String:
		return a.String() == b.String()
	case reflect.Pointer:
		return a.Pointer() == b.Pointer() || !a.IsNil() && !b.IsNil() && equal(a.Elem(), b.Elem())
	case reflect.Map:
		if texts, ok := a.Interface().(map[string]string); ok {
			return maps.Equal(texts, b.Interface().(map[string]string))
		}
		return reflect.DeepEqual(a.Interface(), b.Interface())
	case reflect.Slice:
		if a.Type().Elem() == addressType && a.CanAddr() && b.CanAddr() { // A depends_on may list thousands.
			return spec.SameList(*pointerTo(a).(*[]spec.Address), *pointerTo(b).(*[]spec.Address))
		}
		same := a.Len() == b.Len()
		for i := 0; same && i < a.Len(); i++ {
			same = equal(a.Index(i), b.Index(i))
		}
		return same
	case reflect.Struct:
		switch a.Type() {
		case sourceType:
			return true
		case secretType:
			return bytes.Equal(pointerTo(a).(*spec.Secret).HMAC, pointerTo(b).(*spec.Secret).HMAC)
		}
		for i := range a.NumField() {
			if !equal(a.Field(i), b.Field(i)) {
				return false
			}
		}
		return true
	}
	return a.Equal(b)
}

// Rename returns a copy of s in which blocks, the references to them and the names that follow from their addresses
// are as after some moves. A block keeps its name if next, the spec after the moves, spells it out.
func Rename(s, next *spec.Spec, moves map[spec.Address]spec.Address) *spec.Spec {
	r := renamer{moves: moves, names: map[spec.Address]string{}}
	for head := range next.Heads() {
		r.names[head.Address] = head.Name
	}
	r.rename(reflect.ValueOf(&s).Elem())
	return s
}

type renamer struct {
	moves map[spec.Address]spec.Address
	names map[spec.Address]string // by new address
}

// rename edits v in place, after copying whatever it points to.
func (r renamer) rename(v reflect.Value) {
	switch {
	case v.Type() == addressType:
		if to := r.moves[spec.Address(v.String())]; to != "" {
			v.SetString(string(to))
		}
	case v.Type() == secretType || !slices.Contains(containers, v.Kind()) || !v.CanSet() || v.IsZero():
	case v.Kind() == reflect.Pointer:
		fresh := reflect.New(v.Type().Elem())
		fresh.Elem().Set(v.Elem())
		v.Set(fresh)
		r.rename(v.Elem())
	case v.Kind() == reflect.Slice:
		v.Set(reflect.AppendSlice(reflect.Zero(v.Type()), v))
		for i := range v.Len() {
			r.rename(v.Index(i))
		}
	default:
		if b, ok := pointerTo(v).(named); ok {
			if to := r.moves[b.Head().Address]; to != "" && nameOf(b) == "" && r.names[to] != b.Head().Name {
				v.FieldByName("Name").SetString(hcltext.DefaultName(to))
			}
		}
		for i := range v.NumField() {
			r.rename(v.Field(i))
		}
	}
}

// containers are the kinds of value that can hold addresses.
var containers = []reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Struct}
