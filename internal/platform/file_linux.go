package platform

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// PathOf returns the current path of an open file.
func PathOf(f *os.File) (string, error) { return os.Readlink(descriptorPath(f)) }

func descriptorPath(f *os.File) string { return fmt.Sprintf("/proc/self/fd/%d", f.Fd()) }

// Replaceable reports whether a new file, after CopyAccess, could replace this one without losing metadata: it has no
// hard links and no extended attributes, such as ACLs. Security labels are inherited from the folder.
func Replaceable(path string) bool {
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil || st.Nlink != 1 {
		return false
	}
	names := make([]byte, 4096)
	n, err := unix.Listxattr(path, names)
	if err != nil {
		return errors.Is(err, unix.ENOTSUP)
	}
	return !slices.ContainsFunc(bytes.Split(names[:n], []byte{0}), func(name []byte) bool {
		return len(name) > 0 && !bytes.HasPrefix(name, []byte("security."))
	})
}
