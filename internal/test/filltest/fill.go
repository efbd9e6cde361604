// Package filltest fills values for the tests that check that a table or a walk misses no field.
package filltest

import "reflect"

// Fill sets every exported field that is reachable from a pointer to a value other than zero. Slices and maps get one
// element. It returns the number of values of each type. The type must not be recursive.
func Fill(pointer any) map[reflect.Type]int {
	counts := map[reflect.Type]int{}
	fill(reflect.ValueOf(pointer).Elem(), counts)
	return counts
}

func fill(v reflect.Value, counts map[reflect.Type]int) reflect.Value {
	t := v.Type()
	counts[t]++
	filled := func(t reflect.Type) reflect.Value { return fill(reflect.New(t).Elem(), counts) }
	switch t.Kind() {
	case reflect.Struct:
		for f, value := range v.Fields() {
			if f.IsExported() {
				fill(value, counts)
			}
		}
	case reflect.Pointer:
		v.Set(filled(t.Elem()).Addr())
	case reflect.Slice:
		v.Set(reflect.Append(v, filled(t.Elem())))
	case reflect.Map:
		v.Set(reflect.MakeMap(t))
		v.SetMapIndex(filled(t.Key()), filled(t.Elem()))
	case reflect.Bool:
		v.SetBool(true)
	default: // a number or a string
		v.Set(reflect.ValueOf('x').Convert(t))
	}
	return v
}
