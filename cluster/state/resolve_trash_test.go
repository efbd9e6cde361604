package state

import "testing"

func TestKeptFileLeavesTheTrashOfAPoolThatBecameShared(t *testing.T) {
	var tr transition
	d := Disk{Role: "root", Path: "/srv/vms/db.qcow2"}
	tr.Trash = tr.Trash.With("here", &Trash{ID: "here", Host: "host.a", Pool: Pool{Path: "/srv/vms"}, Disks: []Disk{d}})
	if tr.takeOutOfTrash(HostedDisk{"host.b", Pool{Path: "/srv/vms"}, d}); tr.Trash.Len() != 1 {
		t.Error("another host's file of that name has left the trash")
	}
	if tr.takeOutOfTrash(HostedDisk{"host.a", Pool{Path: "/srv/vms", Shared: true}, d}); tr.Trash.Len() != 0 {
		t.Error("the kept file is still in the trash")
	}
}
