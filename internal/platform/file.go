package platform

import (
	"os"
	"path/filepath"
)

// FileID tells files apart that come to have the same path. It is zero where the system doesn't say.
type FileID struct{ Device, Inode uint64 }

// Rooted reports whether a path is not relative to a folder. Unlike filepath.IsAbs it holds for /srv/images on Windows
// too, where such a path usually names a file of a server.
func Rooted(path string) bool {
	return filepath.IsAbs(path) || path != "" && os.IsPathSeparator(path[0])
}
