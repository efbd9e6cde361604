package textfile

import (
	"os"
	"path/filepath"

	"golang.org/x/text/unicode/norm"
)

// Spelled returns path in the Unicode normalisation that it has on disk. Macs write ö as o plus a combining mark, also
// in archives and on shares, but to users and specs both forms are the same name. A path that exists, or that has no
// equivalent, is returned unchanged.
func Spelled(path string) string {
	if norm.NFC.IsNormalString(path) && norm.NFD.IsNormalString(path) {
		return path // The path has only one spelling.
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
