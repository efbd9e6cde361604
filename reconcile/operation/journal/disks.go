package journal

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

const mib = 1 << 20

// Disks returns the instance's disks that have one of the roles, or all its disks if no role is given.
func (j Journal) Disks(roles ...hypervisor.DiskRole) []state.Disk {
	var disks []state.Disk
	for _, d := range j.Instance.Disks {
		for _, role := range roles {
			if d.Role == string(role) {
				disks = append(disks, d)
			}
		}
		if len(roles) == 0 {
			disks = append(disks, d)
		}
	}
	return disks
}

// IsDisk reports whether a file is a disk of the working copy.
func (j Journal) IsDisk(at disk.Ref) bool {
	return j.Instance != nil &&
		slices.ContainsFunc(j.Instance.Disks, func(d state.Disk) bool { return j.RefOf(j.Instance.Host, d) == at })
}

// Pool returns the pool of the instance's disks.
func (j Journal) Pool() hypervisor.Pool {
	return disk.HostPool(j.Instance.Pool)
}

// RefOf returns where a host has, or would have, a disk of the instance.
func (j Journal) RefOf(host spec.Address, d state.Disk) disk.Ref {
	return disk.At(host, j.Instance.PoolOf(d), d.Path)
}

// HomeRef returns where a host has d in the pool that new disks of its role go to. Unlike RefOf, it ignores the pool
// that the record has for d.
func (j Journal) HomeRef(host spec.Address, d state.Disk) disk.Ref {
	pool, _ := j.poolFor(hypervisor.DiskRole(d.Role))
	return disk.At(host, pool, d.Path)
}

// InPool refers to a volume in the instance's pool on a host.
func (j Journal) InPool(host spec.Address, name string) disk.Ref {
	return disk.Named(host, j.Pool(), name)
}

// NewDisk describes a disk to create. Its name is derived only here; afterwards the recorded path is used. Each host
// that a create is tried on gets different names, so a late deletion hits only the file that it was meant for, even in
// a shared pool.
func (j Journal) NewDisk(role hypervisor.DiskRole, bytes int64) state.Disk {
	if j.Op.Token != "" {
		return j.AttemptDisk(role, j.Op.Token, bytes)
	}
	_, format := j.poolFor(role)
	return j.namedDisk(role, disk.VolumeName(j.Instance.UUID, role, len(j.Op.Tried), format), bytes)
}

// NewDisks describes the root, ephemeral and swap disks of a new instance.
func (j Journal) NewDisks(rootBytes int64) (disks []state.Disk) {
	if !j.Instance.IsVolumeBacked() {
		disks = append(disks, j.NewDisk(hypervisor.DiskRoot, rootBytes))
	}
	if n := j.Instance.Size.EphemeralMiB; n > 0 {
		disks = append(disks, j.NewDisk(hypervisor.DiskEphemeral, n*mib))
	}
	if n := j.Instance.Size.SwapMiB; n > 0 {
		disks = append(disks, j.NewDisk(hypervisor.DiskSwap, n*mib))
	}
	return disks
}

// AttemptDisk describes a disk that an attempt adds or replaces. The disk needs a new name, because a late deletion may
// still hit the old name.
func (j Journal) AttemptDisk(role hypervisor.DiskRole, token string, bytes int64) state.Disk {
	_, format := j.poolFor(role)
	return j.namedDisk(role, disk.MovedName(j.Instance.UUID, role, j.Instance.Generation, token, format), bytes)
}

// poolFor returns the pool in which the instance gets new disks of a role, and their format. A config drive is a file,
// so it goes to the host's default directory if the instance's pool holds none.
func (j Journal) poolFor(role hypervisor.DiskRole) (pool state.Pool, format string) {
	if role == hypervisor.DiskConfig {
		return j.Instance.Pool.FilePool(), disk.FileFormat
	}
	return j.Instance.Pool, j.Instance.Pool.Traits().Format
}

func (j Journal) namedDisk(role hypervisor.DiskRole, name string, bytes int64) state.Disk {
	pool, format := j.poolFor(role)
	at := disk.Named(j.Instance.Host, disk.HostPool(pool), name)
	d := state.Disk{Role: string(role), Path: at.Path(), Format: format, Bytes: bytes}
	if pool != j.Instance.Pool {
		d.Pool = pool
	}
	return d
}

// DiskSize is the size that a flavor gives the disk of a role.
type DiskSize struct {
	Role hypervisor.DiskRole
	MiB  int64
}

// WantedDiskSizes returns the sizes of the root, ephemeral and swap disks after the operation. For an adopted guest it
// returns nothing, unless the root disk is to grow.
func (j Journal) WantedDiskSizes() []DiskSize {
	s := j.Op.Size
	if j.Instance.Found != nil && s.DiskMiB <= j.Op.Was.DiskMiB { // Its owner may have given it another root disk.
		return nil
	}
	return []DiskSize{
		{hypervisor.DiskRoot, s.DiskMiB}, {hypervisor.DiskEphemeral, s.EphemeralMiB}, {hypervisor.DiskSwap, s.SwapMiB},
	}
}

// NeedsNewDisks reports whether the new size has a disk that the instance lacks.
func (j Journal) NeedsNewDisks() bool { return len(j.addedDisks("")) > 0 }

// addedDisks returns the disks that the new size has and the old size lacks, with the names of an attempt.
func (j Journal) addedDisks(token string) (added []state.Disk) {
	for _, want := range j.WantedDiskSizes() {
		if want.MiB > 0 && len(j.Disks(want.Role)) == 0 {
			added = append(added, j.AttemptDisk(want.Role, token, want.MiB*mib))
		}
	}
	return added
}
