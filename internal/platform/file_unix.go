//go:build unix

package platform

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// OpenNonblocking opens a file or folder for reading, without waiting for a pipe's writer or blocking an editor.
func OpenNonblocking(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0)
}

// OpenMovable opens or creates a file for reading and writing. It can be renamed and removed while it is open.
func OpenMovable(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
}

// Rename renames a file, replacing any file of the new name.
func Rename(from, to string) error { return os.Rename(from, to) }

// Swap replaces the open file old, at path, with the open file next, and returns the file to append to. The caller must
// not use old or next afterwards.
func Swap(old, next *os.File, path string) (*os.File, error) {
	if err := os.Rename(next.Name(), path); err != nil {
		return nil, err
	}
	_ = old.Close() // Its content is obsolete.
	return next, nil
}

// SyncDir makes the names in a folder survive a power loss.
func SyncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// RoomOf measures the file system of a folder.
func RoomOf(dir string) (Room, error) {
	var st unix.Statfs_t
	err := unix.Statfs(dir, &st)
	return Room{
		Free: int64(st.Bavail) * int64(st.Bsize), Size: int64(st.Blocks) * int64(st.Bsize),
		FreeFiles: int64(st.Ffree), Files: int64(st.Files),
	}, err
}

// Writable reports whether this user may write to a file, or create files in a folder.
func Writable(path string) bool { return unix.Access(path, unix.W_OK) == nil }

// Identify returns the identity of the file at path, given its current FileInfo.
func Identify(_ string, info fs.FileInfo) FileID {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return FileID{uint64(st.Dev), st.Ino}
	}
	return FileID{}
}

// IdentifyOpen returns the identity of an open file, even after a rename.
func IdentifyOpen(f *os.File) FileID {
	info, err := f.Stat()
	if err != nil {
		return FileID{}
	}
	return Identify(f.Name(), info)
}

// Removed reports whether an open file has no name any more.
func Removed(f *os.File) bool {
	var st unix.Stat_t
	return unix.Fstat(int(f.Fd()), &st) == nil && st.Nlink == 0
}

// ChangedAt returns when a file's content or attributes last changed, or zero if it does not exist.
func ChangedAt(path string) time.Time {
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil {
		return time.Time{}
	}
	return time.Unix(st.Ctim.Unix())
}
