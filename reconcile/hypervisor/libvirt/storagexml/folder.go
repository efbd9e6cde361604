package storagexml

import "github.com/novaplan/novaplan/reconcile/hypervisor"

// SubfolderPermissions returns the permissions of a new subfolder, in which libvirt and QEMU can use files as they do
// in the pool. files is the result of SquashedPermissions, or nil if root isn't squashed.
//
// A squashed root can't give a folder away. The subfolder then has the owners of the pool's files, and is open to those
// who may write to them.
func (p Pool) SubfolderPermissions(files *Permissions) *Permissions {
	if files == nil {
		return p.Folder
	}
	return &Permissions{files.Mode | files.Mode&0o444>>2, files.Owner, files.Group}
}

// EncodeFolder returns the XML of a new volume that is a folder.
func EncodeFolder(name string, permissions *Permissions) string {
	return encode(volumeXML{
		Type: "dir", Name: name, Capacity: volumeSize{"bytes", 0}, Allocation: volumeSize{"bytes", 0},
		Target: volumeTarget{Format: volumeFormat{hypervisor.SubfolderFormat}, Permissions: permissions},
	})
}
