package spec

import "strings"

// GuestName turns s into a name that a guest can have as its host name: what an instance is called whose block doesn't
// say.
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
