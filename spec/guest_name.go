package spec

import "strings"

// GuestName turns s into a string that a guest can use as its host name. It provides the default name of an instance.
func GuestName(s string) string {
	out := strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '-' || r == '.' {
			return r
		}
		return '-'
	}, s)
	if out = strings.Trim(out, "-."); out == "" {
		return "x"
	}
	return out
}
