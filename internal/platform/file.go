package platform

import (
	"os"
	"path/filepath"
)

// FileID distinguishes files that have had the same path. It is zero if the system provides no identity.
type FileID struct{ Device, Inode uint64 }

// Rooted reports whether a path is not relative to a folder. Unlike filepath.IsAbs it holds for /srv/images on Windows
// too, where such a path usually names a file of a server.
func Rooted(path string) bool {
	return filepath.IsAbs(path) || path != "" && os.IsPathSeparator(path[0])
}

// Room is what a file system holds, and how much of that is left for this user.
type Room struct {
	Size, Free       int64 // in bytes
	Files, FreeFiles int64 // in inodes; Files is 0 if there is no limit
}

// FreeSpace returns how many bytes this user may still write to a folder.
func FreeSpace(dir string) (int64, error) {
	room, err := RoomOf(dir)
	return room.Free, err
}
