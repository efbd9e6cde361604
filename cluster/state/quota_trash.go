package state

import (
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// maxTrashEntries bounds the rows of a tenant whose trash has a limit, because tiny disks would never reach that.
const maxTrashEntries = 10_000

// trashEntries is the key of their number in a QuotaUsage.
const trashEntries spec.Resource = "trash_entries"

// countTrash counts the virtual size of the disks that are being kept, like the quota of disk. What a dead host has
// left is not the tenant's doing, and counting it would keep the tenant from copying its data out.
func (st State) countTrash(u QuotaUsage) {
	for _, trash := range st.Trash.All() {
		if trash.Over(st.Time) || trash.Newer {
			continue
		}
		u.add(trash.Instance, trashEntries, 1)
		for _, d := range trash.Disks {
			if !d.Borrowed && !d.CDROM {
				u.add(trash.Instance, spec.QuotaTrash, d.Bytes>>20)
			}
		}
	}
}

// CheckTrash returns the refusal that a tenant gets for new disks while its trash is above its quota, or nil. That
// bounds the trash without deleting a disk early or preventing a termination.
func (st State) CheckTrash(tenant string) *Refusal {
	limit, limited := st.QuotaOf(tenant).Limit(spec.QuotaTrash)
	if !limited {
		return nil
	}
	const result = "it gets no new disks until some expire, or are deleted with `novaplan trash delete`"
	u := QuotaUsage{}
	st.countTrash(u)
	if mib := u[tenant][spec.QuotaTrash]; mib > limit {
		return refuse(OverQuota, "stack %s has %d MiB in the trash, and its quota of trash is %d MiB: %s",
			tenant, mib, limit, result)
	}
	if n := u[tenant][trashEntries]; n > maxTrashEntries {
		return refuse(OverQuota, `stack %s has %d entries in the trash, and may have %d without trash = "unlimited" `+
			"in its quota: %s", tenant, n, maxTrashEntries, result)
	}
	return nil
}

// The tasks that give an existing server new disks, or copies of them.
const (
	TaskRebuild  = "rebuilding"
	TaskResize   = "resize_migrating"
	TaskRescue   = "rescuing"
	TaskShelve   = "shelving"
	TaskSnapshot = "image_snapshot"
)

func (p Put) makesDisks() bool {
	isNew := p.Version == 0 && p.Task != TaskRestore && (p.Block.Instance != nil || p.Block.Volume != nil)
	return !p.Delete &&
		(isNew || slices.Contains([]string{TaskRebuild, TaskResize, TaskRescue, TaskShelve, TaskSnapshot}, p.Task))
}
