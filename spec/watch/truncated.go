package watch

import (
	"bytes"
	"maps"
	"slices"
)

// Truncated returns the names of files that look half-saved: their content in now is a prefix of that in good, and more
// than white space is missing. A file cut at the end of a block still parses and would remove everything after the cut,
// so the caller should wait for the next save (Watcher.AgainOr).
func Truncated(good, now map[string][]byte) []string {
	var names []string
	for _, name := range slices.Sorted(maps.Keys(now)) {
		was, is := good[name], now[name]
		if len(is) < len(was) && bytes.HasPrefix(was, is) && len(bytes.TrimSpace(was[len(is):])) > 0 {
			names = append(names, name)
		}
	}
	return names
}
