package storagexml

import (
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func TestQEMUCanUseFilesInASubfolderAsInItsPool(t *testing.T) {
	anonymous, qemu := &Permissions{0o600, nogroup, nogroup}, &hypervisor.User{UID: 107, GID: 107}
	for name, c := range map[string]struct {
		pool         Pool
		qemu         *hypervisor.User
		folder, file Permissions
	}{
		"QEMU is root": {Pool{Type: "dir", Folder: &Permissions{0o755, nogroup, nogroup}}, nil,
			Permissions{0o700, nogroup, nogroup}, *anonymous},
		"an open export": {Pool{Type: "dir", Folder: &Permissions{0o777, 0, 0}}, qemu,
			Permissions{0o777, nogroup, nogroup}, Permissions{0o666, nogroup, nogroup}},
		"an export of QEMU's": {Pool{Type: "netfs", Folder: &Permissions{0o755, 107, 107}}, qemu,
			Permissions{0o770, 107, nogroup}, Permissions{0o666, nogroup, nogroup}},
	} {
		sub := Pool{Type: "dir", Folder: c.pool.SubfolderPermissions(SquashedPermissions(c.pool, anonymous, c.qemu))}
		if file := SquashedPermissions(sub, anonymous, c.qemu); *sub.Folder != c.folder || *file != c.file {
			t.Errorf("%s: the subfolder gets %+v, and its files %+v", name, sub.Folder, file)
		}
	}
}
