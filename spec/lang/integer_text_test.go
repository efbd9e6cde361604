package lang

import (
	"math"
	"math/big"
	"strings"
	"testing"

	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
)

func TestIntegerToStringAgreesWithCty(t *testing.T) {
	values := []cty.Value{
		cty.NullVal(cty.Number), cty.UnknownVal(cty.Number), cty.DynamicVal, cty.True,
		cty.NumberIntVal(7).Mark(sensitiveMark("var.pin")),
	}
	for _, n := range []float64{
		0, math.Copysign(0, -1), 1, -1, 0.5, 999, 1000, 123456789, math.MaxUint32, 1 << 62, 1e30, math.Inf(1),
	} {
		for _, precision := range []uint{4, 24, 32, 53, 64, 512} {
			values = append(values, cty.NumberVal(big.NewFloat(n).SetPrec(precision)))
		}
	}
	for _, v := range values {
		want, _ := convert.Convert(v, cty.String)
		if got, err := convert.Convert(integerToString(v), cty.String); err != nil || !got.RawEquals(want) {
			t.Errorf("%#v: got %#v, %v; want %#v", v, got, err, want)
		}
	}
}

func TestTemplatesOfRepeatedBlocks(t *testing.T) {
	zones := func(name string) map[string]string {
		return map[string]string{"a.np.hcl": "zone \"z\" {\n count = 2\n name = \"" + name + "\"\n}\n"}
	}
	f := mustLoad(t, zones(`z${count.index * 10}-${count.index / 2}%{for n in [3, 4]}-${n}%{endfor}`), Options{})
	if got, want := f.Spec.Zones[1].Name, "z10-0.5-3-4"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	for name, want := range map[string]string{
		`z${sensitive(count.index)}`: "Sensitive value",
		`z${count.index}${[]}`:       "Invalid template interpolation value",
		`z${[count.index]}`:          "count.index is the number 0",
	} {
		if got := diagnosticsText(load(t, zones(name), Options{})); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
}
