package spec

import (
	"crypto/sha256"
	"encoding/base32"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
)

// MaxComputerName is the length of a NetBIOS name, to which cloudbase-init cuts a host name.
const MaxComputerName = 15

// numberedName splits a name before the index of an instance, if it ends in one.
var numberedName = lazy.Regexp(`^(.*?)(-[0-9]{1,4})?$`)

// ComputerName returns a name that Windows accepts whole for a result of GuestName. One that fits stays as it is, apart
// from its dots. A longer one keeps its beginning and its index, and a hash stands for the rest. The result depends on
// nothing else, so it doesn't change as other guests come and go.
func ComputerName(name string) string {
	name = strings.ReplaceAll(name, ".", "-")
	if len(name) <= MaxComputerName && strings.Trim(name, "0123456789") != "" {
		return name
	}
	parts := numberedName().FindStringSubmatch(name)
	stem, index, digits := parts[1], parts[2], 6
	if index != "" { // The instances of a block differ by that, so the hash only has to tell blocks apart.
		digits = 4
	}
	sum := sha256.Sum256([]byte(strings.ToLower(stem)))
	end := "-" + strings.ToLower(base32.StdEncoding.EncodeToString(sum[:])[:digits]) + index
	return strings.TrimRight(stem[:min(len(stem), MaxComputerName-len(end))], "-") + end
}

// NameInWindows returns the computer name that cloudbase-init, with its default settings, makes of a host name.
func NameInWindows(hostname string) string {
	name, _, _ := strings.Cut(hostname, ".")
	name = name[:min(len(name), MaxComputerName)]
	if rest, ok := strings.CutSuffix(name, "-"); ok {
		return rest + "0"
	}
	return name
}
