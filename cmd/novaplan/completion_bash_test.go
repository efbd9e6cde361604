package main

import (
	"slices"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

// Whatever is escaped reads as itself, within any quote.
func FuzzEscape(f *testing.F) {
	f.Add(`instance.db["it's $a \" b!"]`)
	f.Fuzz(func(t *testing.T, text string) {
		splitBashLine(text)
		if !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl) {
			return
		}
		for open, quote := range map[rune]string{0: "", '\'': "'", '"': `"`} {
			line := "x " + quote + escapeForBash(text, open)
			if got := splitBashLine(line); !slices.Equal(got.all, []string{"x", text}) || got.open != open {
				t.Errorf("%s reads as %+v", line, got)
			}
		}
	})
}
