package sim

import "github.com/novaplan/novaplan/reconcile/hypervisor"

// writeMark identifies the guest that last wrote to a file, and in which run; each boot and each live migration begins
// a new run. It is copied with the file, and exposes an old disk even if no test has written Data to it.
type writeMark struct {
	By  string `json:"by,omitempty"`  // UUID
	Run uint64 `json:"run,omitempty"` // 1 is the guest's first
}

// untracked marks data that has been in a device or that CopyVolume has copied from a single file. Only
// its blocks tell its age.
var untracked = writeMark{By: "00000000-0000-0000-0000-000000000000"}

// rootDisk returns the disk that a guest boots from. The volume is nil if there is none or its file is missing.
func (w *World) rootDisk(h *host, def *hypervisor.Definition) file {
	for _, disk := range def.Disks {
		if disk.Role == hypervisor.DiskRoot && !disk.ReadOnly && disk.Format == "qcow2" {
			return w.findFile(h, disk.Path)
		}
	}
	return file{}
}

// markWritten notes that a guest begins to write to its root disk. It is a violation if the guest has lost data: the
// disk is an older copy, or it is empty while the latest copy is still in another pool. An empty disk in the same pool
// as the latest copy comes from a rebuild.
func (t *txn) markWritten(h *host, def *hypervisor.Definition) {
	v := t.w.rootDisk(h, def)
	if v.volume == nil {
		return
	}
	last := t.w.guests.written[def.UUID]
	newest := writeMark{def.UUID, last}
	if last > 0 && v.Written != newest && v.Written != untracked &&
		(v.Written.By == def.UUID || t.w.existsInOtherPool(newest, v.pool)) {
		t.addViolation(Violation{Kind: OldDisk, UUID: def.UUID, Hosts: []string{h.name}, Path: v.lock().path})
	}
	t.w.guests.written[def.UUID] = last + 1
	v.Written = writeMark{def.UUID, last + 1}
	t.overwrite(v, v.layer())
}

// existsInOtherPool reports whether a reachable pool other than except holds a file with the given mark.
func (w *World) existsInOtherPool(file writeMark, except *pool) bool {
	has := func(p *pool) bool {
		if p == except {
			return false
		}
		for _, v := range p.volumes {
			if v.Written == file {
				return true
			}
		}
		return false
	}
	for _, p := range w.shared {
		if has(p) {
			return true
		}
	}
	for _, h := range w.hosts {
		if h.Condition == Down { // its files count as lost
			continue
		}
		for _, p := range h.pools {
			if has(p) {
				return true
			}
		}
	}
	return false
}
