package spec

import (
	"crypto/sha256"
	"fmt"
	"strings"
)

// The length limits of a host name are Linux's HOST_NAME_MAX and the label length of RFC 1035.
const (
	MaxGuestName  = 64
	MaxGuestLabel = 63
)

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

// ValidGuestName returns the host name that a guest is told for a result of GuestName. A valid name stays as it is.
// One that is too long is cut and ends in a hash, because the names of a block's instances differ at their ends.
func ValidGuestName(name string) string {
	var labels []string
	for label := range strings.SplitSeq(name, ".") {
		if label = strings.Trim(label, "-"); label != "" {
			labels = append(labels, label)
		}
	}
	valid := strings.Join(labels, ".")
	if len(valid) <= MaxGuestLabel || len(valid) <= MaxGuestName && len(labels) > 1 {
		return valid
	}
	suffix := fmt.Sprintf("-%.4x", sha256.Sum256([]byte(name)))
	return strings.TrimRight(valid[:MaxGuestLabel-len(suffix)], "-.") + suffix
}
