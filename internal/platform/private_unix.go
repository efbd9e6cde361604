//go:build unix

package platform

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// CreatePrivate is os.CreateTemp for a file that only this user can read, whatever folder it is in.
func CreatePrivate(dir, pattern string) (*os.File, error) { return os.CreateTemp(dir, pattern) }

// CreateSpool is CreatePrivate for a file that is gone once it is closed.
func CreateSpool(dir, pattern string) (*os.File, error) {
	f, err := os.CreateTemp(dir, pattern)
	if err != nil {
		return nil, err
	}
	return f, os.Remove(f.Name())
}

// MkdirPrivate is like os.MkdirAll, but new folders are accessible only to this user. Existing ones are unchanged.
func MkdirPrivate(path string) error { return os.MkdirAll(path, 0o700) }

// Exposed reports whether a file has any of the forbidden permissions, and what its owner can do about that.
func Exposed(_ string, info fs.FileInfo, forbidden fs.FileMode) (advice string, exposed bool) {
	advice = "chmod o= it"
	if forbidden&0o070 != 0 {
		advice = "chmod 600 it"
	}
	return advice, info.Mode().Perm()&forbidden != 0
}

// CopyAccess gives a file the owner, group and mode of the one at a path.
func CopyAccess(f *os.File, from string) error {
	var have, want unix.Stat_t
	if err := errors.Join(unix.Fstat(int(f.Fd()), &have), unix.Stat(from, &want)); err != nil {
		return err
	}
	if have.Uid != want.Uid || have.Gid != want.Gid {
		if err := f.Chown(int(want.Uid), int(want.Gid)); err != nil {
			return fmt.Errorf("give the new file to the owner of the old one (run this as that user, or as root): %w",
				err)
		}
	}
	// The mode comes last, because a change of the owner takes the special bits away.
	return unix.Fchmod(int(f.Fd()), uint32(want.Mode)&0o7777)
}
