package watch

import (
	"path/filepath"
	"strings"
)

// recordDir is the subfolder that holds a fleet's record. It changes constantly.
const recordDir = ".novaplan"

// isIgnored reports whether name is a hidden, backup, autosave or swap file. Such files are never delivered.
func isIgnored(name string) bool {
	return strings.HasPrefix(name, ".") || strings.HasSuffix(name, "~") || strings.HasSuffix(name, ".swp") ||
		strings.HasPrefix(name, "#") && strings.HasSuffix(name, "#")
}

// isNoise reports whether events for name can be dropped without a scan. It is stricter than isIgnored, because watched
// files may resolve through a hidden link such as Kubernetes' ..data.
func isNoise(name string) bool {
	switch {
	case name == recordDir, name == ".git", name == "4913": // Vim creates 4913 to test for write access.
		return true
	case strings.HasPrefix(name, ".."):
		return false
	case strings.HasPrefix(name, ".#"), strings.HasSuffix(name, "~"),
		strings.HasPrefix(name, "#") && strings.HasSuffix(name, "#"):
		return true
	}
	ext := filepath.Ext(name) // .swp, .swo, .swx of vim
	return strings.HasPrefix(name, ".") && len(ext) == 4 && strings.HasPrefix(ext, ".sw")
}
