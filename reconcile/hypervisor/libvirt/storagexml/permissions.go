package storagexml

import (
	"fmt"
	"strconv"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Permissions are the mode and the owners of a file.
type Permissions struct {
	Mode  Mode  `xml:"mode"`
	Owner int64 `xml:"owner"`
	Group int64 `xml:"group"`
}

// Mode holds a file's permission bits, which libvirt writes in octal.
type Mode uint32

// MarshalText implements encoding.TextMarshaler.
func (m Mode) MarshalText() ([]byte, error) { return fmt.Appendf(nil, "%04o", uint32(m)), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (m *Mode) UnmarshalText(text []byte) error {
	n, err := strconv.ParseUint(string(text), 8, 32)
	*m = Mode(n)
	return err
}

// nobody and nogroup are what an NFS server makes of root, unless the export names others.
const nobody, nogroup = 65534, 65534

// SquashedPermissions returns the narrowest permissions with which both libvirt and QEMU can use a new file on storage
// that squashes root, or nil if libvirt can create no file there. anonymous holds the owners of a file that root has
// created, and is nil if root may not. qemu is nil if QEMU's user is unknown.
//
// libvirt can't hand such a file over to QEMU when the guest starts, and it uploads, downloads and resizes only as
// root. It runs qemu-img as another user only in a pool of the type netfs. The driver doesn't define those, because
// stopping one unmounts the share.
func SquashedPermissions(pool Pool, anonymous *Permissions, qemu *hypervisor.User) *Permissions {
	var uid, gid int64
	if qemu != nil {
		uid, gid = int64(qemu.UID), int64(qemu.GID)
	}
	mayCreateAsQEMU := pool.Type == "netfs" && uid != 0 && pool.Folder.letsWrite(uid, gid)
	if anonymous == nil {
		if mayCreateAsQEMU {
			return &Permissions{0o660, uid, nogroup}
		}
		return nil
	}
	file := Permissions{0o600, anonymous.Owner, anonymous.Group}
	switch {
	case uid == 0, uid == file.Owner:
	case gid == file.Group:
		file.Mode = 0o660
	case mayCreateAsQEMU:
		file.Mode, file.Owner = 0o660, uid
	case pool.Folder.letsWrite(uid, gid) && (pool.Folder.Mode&0o002 != 0 || pool.Folder.Mode&0o001 == 0):
		// Either the folder keeps strangers out, or its owner already lets them write to it.
		file.Mode = 0o666
	}
	return &file // If no case applied, only all_squash lets QEMU in, and that can't be seen from here.
}

// letsWrite reports whether a user may create files in a folder with these permissions.
func (p *Permissions) letsWrite(uid, gid int64) bool {
	switch {
	case p == nil:
		return false
	case p.Owner == uid:
		return p.Mode&0o300 == 0o300
	case p.Group == gid:
		return p.Mode&0o030 == 0o030
	}
	return p.Mode&0o003 == 0o003
}

// Exposes reports whether every user of the host can open a file of the pool that has these permissions.
func (p Pool) Exposes(file *Permissions) bool {
	return file != nil && file.Mode&0o006 != 0 && p.Folder != nil && p.Folder.Mode&0o001 != 0
}

// MayExpose reports whether the pool, if its storage squashes root, gives QEMU its files only as it gives them to every
// user: by their mode, or by squashing all users. Only a new file would show whether it squashes root.
func (p Pool) MayExpose(qemu *hypervisor.User) bool {
	if qemu == nil || qemu.UID == 0 || !p.Folder.letsWrite(nobody, nogroup) {
		return false
	}
	file := SquashedPermissions(p, &Permissions{Owner: nobody, Group: nogroup}, qemu)
	return p.Exposes(file) || file.Mode == 0o600 && file.Owner != int64(qemu.UID)
}

// IsRootsAlone reports whether only root may create files in the pool.
func (p Pool) IsRootsAlone() bool {
	return p.Folder != nil && p.Folder.Owner == 0 && p.Folder.Mode&0o022 == 0
}
