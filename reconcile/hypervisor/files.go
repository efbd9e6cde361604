package hypervisor

import "context"

// Files identifies files by path, whether they are in a pool or not.
type Files interface {
	// StatFiles describes files as they are now, by the paths that were given. It follows links, omits the files that
	// don't exist and those that are devices, and needs no claim.
	StatFiles(ctx context.Context, paths []string) (map[string]FileInfo, error)
}

// FileInfo is the state of a file at one instant. A path is only a spelling, and libvirt reveals no inode, but no
// program can set a file's Changed. So two paths with equal FileInfo, even on two hosts, are one file. Two paths that
// differ are two files, provided that one of them was the same before and after the other was read.
type FileInfo struct {
	Bytes    int64 // the file's length
	Modified int64 // its mtime in nanoseconds since 1970, which a write changes
	Changed  int64 // its ctime, which a new owner, mode or link changes too
}

// LockProber is implemented by hosts that can tell whether a file is being written.
type LockProber interface {
	// IsLocked reports whether some QEMU has the file that is now at a path open for writing. A guest whose file was
	// hidden by a mount, or replaced, has no lock on it. It returns ErrUnsupported if the host can't tell.
	IsLocked(ctx context.Context, path string) (bool, error)
}
