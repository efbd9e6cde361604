package lang

import (
	"strings"
	"testing"

	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function/stdlib"
)

func TestCSVOfSpreadsheets(t *testing.T) {
	want, err := stdlib.CSVDecode(cty.StringVal("name,rack\nkvm1,a\nkvm2,\"b;c\"\n"))
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"as in the standard":   "name,rack\nkvm1,a\nkvm2,\"b;c\"\n",
		"Excel in Europe":      "name;rack\nkvm1;a\nkvm2;\"b;c\"\n",
		"tabs":                 "name\track\nkvm1\ta\nkvm2\tb;c\n",
		"it says its sign":     "sep=;\nname;rack\nkvm1;a\nkvm2;\"b;c\"\n",
		"spaces in the header": " name, rack\u00a0\nkvm1,a\nkvm2,b;c\n",
		"empty columns":        "name,rack,,\nkvm1,a,,\nkvm2,b;c,,\n",
		"empty rows":           "\nname,rack\n,\nkvm1,a\n \n\nkvm2,b;c\n,\n",
	} {
		if got, err := csvDecodeFunc.Call([]cty.Value{cty.StringVal(text)}); err != nil || !got.RawEquals(want) {
			t.Errorf("%s: %#v, %v", name, got, err)
		}
	}
	for text, want := range map[string]string{
		"Hosts,,\nname,rack,x\nkvm1,a,b\n": "line 1 must be the names of the columns, and several have none: " +
			"is it a title?",
		"name,rack\nkvm1,a\nsum\n": "line 3 has another number of columns than the header, " +
			"which has name and rack",
		"name,name\nkvm1,a\n": "line 1 names two columns \"name\"",
		"":                    "there is no line with the names of the columns",
		"a,b\n\"x,y\n":        "parse error",
	} {
		if _, err := csvDecodeFunc.Call([]cty.Value{cty.StringVal(text)}); err == nil ||
			!strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
	// Input that Terraform accepts must give the same result here.
	for _, text := range []string{"a,b\n1,2\n", "a\n", "a,b\n\" 1\", 2\n", "a\n1\n2", "a,,b\n1,2,3\n"} {
		want, err := stdlib.CSVDecode(cty.StringVal(text))
		if got, err2 := csvDecodeFunc.Call([]cty.Value{cty.StringVal(text)}); err != nil || err2 != nil ||
			!got.RawEquals(want) {
			t.Errorf("%q: %#v, %v, want %#v", text, got, err2, want)
		}
	}
}
