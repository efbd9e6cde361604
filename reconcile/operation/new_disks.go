package operation

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// poolFor returns the pool in which the instance gets new disks of a role, and their format. A config drive is a file,
// so it goes to the host's default directory if the instance's pool holds none.
func (r *Runner) poolFor(role hypervisor.DiskRole) (pool state.Pool, format string) {
	if role == hypervisor.DiskConfig {
		return r.inst.Pool.FilePool(), disk.FileFormat
	}
	return r.inst.Pool, r.inst.Pool.Traits().Format
}

// newDisk describes a disk to create. Its name is derived only here; afterwards the recorded path is used. Each host
// that a create is tried on gets different names, so a late deletion hits only the file that it was meant for, even in
// a shared pool.
func (r *Runner) newDisk(role hypervisor.DiskRole, bytes int64) state.Disk {
	_, format := r.poolFor(role)
	return r.namedDisk(role, disk.VolumeName(r.inst.UUID, role, len(r.op.Tried), format), bytes)
}

// attemptDisk describes a disk that an attempt adds or replaces. It needs a new name, because a late deletion may still
// hit an old one.
func (r *Runner) attemptDisk(role hypervisor.DiskRole, token string, bytes int64) state.Disk {
	_, format := r.poolFor(role)
	return r.namedDisk(role, disk.MovedName(r.inst.UUID, role, r.inst.Generation, token, format), bytes)
}

func (r *Runner) namedDisk(role hypervisor.DiskRole, name string, bytes int64) state.Disk {
	pool, format := r.poolFor(role)
	at := disk.Named(r.inst.Host, disk.HostPool(pool), name)
	d := state.Disk{Role: string(role), Path: at.Path(), Format: format, Bytes: bytes}
	if pool != r.inst.Pool {
		d.Pool = pool
	}
	return d
}
