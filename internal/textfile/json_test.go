package textfile

import (
	"fmt"
	"strings"
	"testing"
)

func TestMistakeInJSONHasItsPlace(t *testing.T) {
	for text, want := range map[string]string{
		"{\n \"ä\": [1,],\n \"b\": 2\n}": "line 2, column 10: invalid character ']'",
		"{\r\n\"a\": \"open\n}":          "line 2, column 11: invalid character '\\n'",
		"{\n\"a\": 1\n\n\n":              "line 2, column 6: unexpected end",
		"{}\n{}":                         "line 2, column 1: invalid character '{'",
		"":                               "line 1, column 1: unexpected end",
		"[1]\n":                          "<nil>",
	} {
		if got := fmt.Sprint(CheckJSON(text)); !strings.HasPrefix(got, want) {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

func FuzzCheckJSON(f *testing.F) {
	f.Add("{\n\"a\": [1,]}")
	f.Fuzz(func(t *testing.T, text string) {
		if err := CheckJSON(text); err != nil && !strings.HasPrefix(err.Error(), "line ") {
			t.Errorf("%q: %v", text, err)
		}
	})
}
