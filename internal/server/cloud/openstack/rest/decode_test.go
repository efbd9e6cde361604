package rest

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/internal/server/cloud"
)

func TestUnmarshal(t *testing.T) {
	type body struct {
		N Int
		B Bool
		T Text
		O Optional
	}
	for text, want := range map[string]body{
		`{"n": 3, "b": true, "t": "x"}`:  {N: 3, B: true, T: "x"},
		`{"n": "3", "b": "Yes", "t": 7}`: {N: 3, B: true, T: "7"},
		`{"n": null, "b": "off"}`:        {},
		`{"o": null}`:                    {O: Optional{new("")}},
		`{"o": "x"}`:                     {O: Optional{new("x")}},
	} {
		var got body
		if err := Unmarshal([]byte(text), &got); err != nil || !cmp.Equal(got, want) {
			t.Errorf("%s: %+v, %v, want %+v", text, got, err, want)
		}
	}
	for text, want := range map[string]string{
		`{"n": 2147483648}`: "not an integer",
		`{"n": 1.5}`:        "not an integer",
		`{"b": "maybe"}`:    "not true or false",
		`{"t": []}`:         "not a string",
		`{"o": 1}`:          "JSON number",
		`{"x": 1}`:          `"x" was unexpected`,
		`{} {}`:             "Malformed",
		``:                  "Malformed",
	} {
		err := Unmarshal([]byte(text), &body{})
		if err == nil || cloud.AsError(err).Kind != cloud.Invalid || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want 400 with %q", text, err, want)
		}
	}
}
