package operation

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// poolFor returns the pool in which the instance gets new disks of a role, and their format. A config drive is a file,
// so it goes to the host's default directory if the instance's pool holds none.
func (j *Journal) poolFor(role hypervisor.DiskRole) (pool state.Pool, format string) {
	if role == hypervisor.DiskConfig {
		return j.inst.Pool.FilePool(), disk.FileFormat
	}
	return j.inst.Pool, j.inst.Pool.Traits().Format
}

// newDisk describes a disk to create. Its name is derived only here; afterwards the recorded path is used. Each host
// that a create is tried on gets different names, so a late deletion hits only the file that it was meant for, even in
// a shared pool.
func (j *Journal) newDisk(role hypervisor.DiskRole, bytes int64) state.Disk {
	_, format := j.poolFor(role)
	return j.namedDisk(role, disk.VolumeName(j.inst.UUID, role, len(j.op.Tried), format), bytes)
}

// newDisks describes the root, ephemeral and swap disks of a new instance.
func (j *Journal) newDisks(rootBytes int64) (disks []state.Disk) {
	if !j.inst.IsVolumeBacked() {
		disks = append(disks, j.newDisk(hypervisor.DiskRoot, rootBytes))
	}
	if n := j.inst.Size.EphemeralMiB; n > 0 {
		disks = append(disks, j.newDisk(hypervisor.DiskEphemeral, n*mib))
	}
	if n := j.inst.Size.SwapMiB; n > 0 {
		disks = append(disks, j.newDisk(hypervisor.DiskSwap, n*mib))
	}
	return disks
}

// attemptDisk describes a disk that an attempt adds or replaces. It needs a new name, because a late deletion may still
// hit an old one.
func (j *Journal) attemptDisk(role hypervisor.DiskRole, token string, bytes int64) state.Disk {
	_, format := j.poolFor(role)
	return j.namedDisk(role, disk.MovedName(j.inst.UUID, role, j.inst.Generation, token, format), bytes)
}

func (j *Journal) namedDisk(role hypervisor.DiskRole, name string, bytes int64) state.Disk {
	pool, format := j.poolFor(role)
	at := disk.Named(j.inst.Host, disk.HostPool(pool), name)
	d := state.Disk{Role: string(role), Path: at.Path(), Format: format, Bytes: bytes}
	if pool != j.inst.Pool {
		d.Pool = pool
	}
	return d
}
