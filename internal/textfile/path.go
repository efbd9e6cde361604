package textfile

import (
	"os"
	"path/filepath"

	"golang.org/x/text/unicode/norm"
)

// Spelled returns a path as its names are spelled on disk. Macs write ö as an o and a mark, and so do archives and
// shares that they fill: to people, and in what a spec says, that is the same name. A path that is there, or that
// nothing is like, comes back as it is.
func Spelled(path string) string {
	if norm.NFC.IsNormalString(path) && norm.NFD.IsNormalString(path) {
		return path // there is only one way to write it
	}
	if _, err := os.Lstat(path); err == nil {
		return path
	}
	dir, name := filepath.Split(path)
	if name == "" {
		return path
	}
	dir = Spelled(filepath.Clean(dir)) // "." for a name alone
	entries, err := os.ReadDir(dir)
	if err != nil {
		return path
	}
	for _, e := range entries {
		if norm.NFC.String(e.Name()) == norm.NFC.String(name) {
			return filepath.Join(dir, e.Name())
		}
	}
	return path
}
