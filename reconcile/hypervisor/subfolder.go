package hypervisor

import (
	"path"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
)

// SubfolderFormat is the Volume.Format of a subfolder in the listing of its pool.
const SubfolderFormat = "dir"

// BackupPrefix begins the names of all files and subfolders of backups.
const BackupPrefix = "np-backup-"

var subfolderName = lazy.Regexp(`^np-backup-[a-z0-9][a-z0-9-]{0,40}-[0-9a-f]{8}$`)

// IsSubfolder reports whether a name is that of a subfolder with the backups of one guest.
//
// Such a folder serves as a Pool of its own, whose scans open no other guest's files. CreateVolume makes it, provided
// that its parent is usable. Until then EnsurePool returns the size of the parent, and other calls return ErrNotFound.
// DeleteVolume of its name in the parent removes it, and fails unless it is empty.
func IsSubfolder(name string) bool {
	return strings.HasPrefix(name, BackupPrefix) && subfolderName().MatchString(name)
}

// Parent returns the pool of which p is a subfolder, if it is one; see IsSubfolder.
func (p Pool) Parent() (parent Pool, ok bool) {
	if !IsSubfolder(path.Base(p.Path)) {
		return Pool{}, false
	}
	return Pool{Path: path.Dir(path.Clean(p.Path)), Shared: p.Shared}, true
}
