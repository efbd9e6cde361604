package spec

import (
	"reflect"
	"testing"
)

// TestHeads puts one block of every kind into a spec: Heads must know them all.
func TestHeads(t *testing.T) {
	var s Spec
	v := reflect.ValueOf(&s).Elem()
	want := map[Head]bool{}
	for i := range v.NumField() {
		list, name := v.Field(i), v.Type().Field(i).Name
		if list.Kind() != reflect.Slice ||
			!reflect.PointerTo(list.Type().Elem()).Implements(reflect.TypeFor[interface{ Head() Head }]()) {
			continue
		}
		block := reflect.New(list.Type().Elem()).Elem()
		block.FieldByName("Address").SetString("address of " + name)
		block.FieldByName("Name").SetString(name)
		list.Set(reflect.Append(list, block))
		want[Head{Address("address of " + name), name}] = true
	}
	if len(want) != 15 {
		t.Errorf("%d kinds have a head, want 15", len(want))
	}
	for h := range s.Heads() {
		if !want[h] {
			t.Errorf("%v comes twice, or from nowhere", h)
		}
		delete(want, h)
	}
	for h := range want {
		t.Errorf("%v is missing", h)
	}
}
