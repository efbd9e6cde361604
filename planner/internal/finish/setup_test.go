package finish

import (
	"encoding/json"
	"fmt"
	"reflect"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
)

// notInDigest has the fields of a setup that an approval doesn't cover, with the reason.
var notInDigest = map[string]string{
	"Setup.Drives.Medium.Written": "it only says how the spec words the source, which the digest has",
}

// Two setups that differ in any one field, however deep, are unequal, and the approval of one doesn't cover the other.
// TestAttributesGoAllTheWay in cmd/novaplan follows the fields from a block to a backup and an export.
func TestEveryFieldOfASetupCounts(t *testing.T) {
	var filled state.Setup
	stored := func() (s *state.Setup) {
		data, _ := json.Marshal(&filled) // Plain data can't fail.
		if err := json.Unmarshal(data, &s); err != nil {
			t.Fatal(err)
		}
		return s
	}
	digestOf := func(s *state.Setup) string {
		p := &plan.Plan{Operations: []state.Operation{{Action: state.Redefine, Setup: s}}}
		return digestOfEffect(state.State{}, p, &plan.Options{})
	}
	forEachLeaf(reflect.ValueOf(&filled).Elem(), "Setup", func(name string, leaf reflect.Value) {
		if name == "Setup.Security.TPM.Model" {
			filled.Security.TPM.Version = "2.0" // Without a version there is no TPM.
		}
		fill(t, leaf, 1)
		one := stored()
		fill(t, leaf, 2)
		other := stored()
		if one.Equal(other) {
			t.Errorf("%s: compare it in Setup.Equal, and give it a key in JSON", name)
		}
		if counts, isExempt := digestOf(one) != digestOf(other), notInDigest[name] != ""; !counts && !isExempt {
			t.Errorf("%s: write it in hasher.setup if it is set, or list it in notInDigest", name)
		} else if counts && isExempt {
			t.Errorf("%s needs no exemption", name)
		}
	})
}

// forEachLeaf visits the fields below v that have no parts, while all others are zero. A list gets one element.
func forEachLeaf(v reflect.Value, name string, visit func(string, reflect.Value)) {
	defer v.SetZero()
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			forEachLeaf(v.Field(i), name+"."+v.Type().Field(i).Name, visit)
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		forEachLeaf(v.Index(0), name, visit)
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		forEachLeaf(v.Elem(), name, visit)
	default:
		visit(name, v)
	}
}

// fill gives a leaf its first or its second value.
func fill(t *testing.T, leaf reflect.Value, n int) {
	switch {
	case leaf.Kind() == reflect.String:
		leaf.SetString(fmt.Sprint(n))
	case leaf.Kind() == reflect.Bool:
		leaf.SetBool(n == 1)
	case leaf.CanInt():
		leaf.SetInt(int64(n))
	case leaf.CanUint():
		leaf.SetUint(uint64(n))
	case leaf.Type() == reflect.TypeFor[map[string]string]():
		leaf.Set(reflect.ValueOf(map[string]string{"key": fmt.Sprint(n)}))
	default:
		t.Fatalf("teach fill the type %s", leaf.Type())
	}
}
