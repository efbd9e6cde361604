package state

import (
	"fmt"
	"math"

	"github.com/novaplan/novaplan/spec"
)

// QuotaUsage is how much of each resource the stacks use, by tenant name.
//
// It counts both what the spec wants and what the record still has, the larger of the two for each object. A quota
// therefore holds at every moment, however operations end: as in Nova, room is free once the guest is gone.
type QuotaUsage map[string]map[spec.Resource]int64

func (u QuotaUsage) add(owner spec.Address, r spec.Resource, n int64) {
	tenant := owner.Tenant()
	if u[tenant] == nil {
		u[tenant] = map[spec.Resource]int64{}
	}
	// Clients choose the figures, and must not free room with a negative one or an overflow.
	u[tenant][r] += min(max(n, 0), math.MaxInt64-u[tenant][r])
}

// QuotaUsage returns the usage of all stacks, as if the operations in planned were approved too.
func (st State) QuotaUsage(planned []Operation) QuotaUsage {
	u := QuotaUsage{}
	if wanted := st.Wanted(); wanted != nil {
		st.Desired = wanted
	} else {
		st.Desired = NewDesired(&spec.Spec{})
	}
	st.countInstances(u)
	st.countVolumes(u)
	st.countSnapshots(u, planned)
	return u
}

func (st State) countInstances(u QuotaUsage) {
	sizes := map[spec.Address]Size{}
	note := func(a spec.Address, s Size) {
		known := sizes[a]
		sizes[a] = Size{
			VCPUs: max(known.VCPUs, s.VCPUs), MemoryMiB: max(known.MemoryMiB, s.MemoryMiB),
			DiskMiB:      max(known.DiskMiB, s.DiskMiB),
			EphemeralMiB: max(known.EphemeralMiB, s.EphemeralMiB), SwapMiB: max(known.SwapMiB, s.SwapMiB),
		}
	}
	for i := range st.Desired.Spec.Instances {
		in := &st.Desired.Spec.Instances[i]
		note(in.Address, st.Desired.SizeOf(in))
	}
	for _, in := range st.Instances.All() {
		note(in.Address, in.Nominal())
	}
	for _, s := range st.Shelved.All() {
		note(s.Instance.Address, s.Instance.Nominal())
	}
	for a, s := range sizes {
		u.add(a, spec.QuotaInstances, 1)
		u.add(a, spec.QuotaVCPUs, int64(s.VCPUs))
		u.add(a, spec.QuotaRAM, s.MemoryMiB)
		for _, mib := range []int64{s.DiskMiB, s.EphemeralMiB, s.SwapMiB} {
			u.add(a, spec.QuotaDisk, mib)
		}
	}
}

func (st State) countVolumes(u QuotaUsage) {
	sizes := map[spec.Address]int64{}
	for _, v := range st.Desired.Spec.Volumes {
		sizes[v.Address] = int64(v.Size)
	}
	for _, v := range st.Volumes.All() {
		sizes[v.Address] = max(sizes[v.Address], v.Bytes>>20)
	}
	for a, mib := range sizes {
		u.add(a, spec.QuotaVolumes, 1)
		u.add(a, spec.QuotaDisk, mib)
	}
}

// countSnapshots counts the backups of an instance as the number that it keeps, so that making one needs no room.
func (st State) countSnapshots(u QuotaUsage, planned []Operation) {
	snapshots, backups := map[spec.Address]bool{}, map[spec.Address]int{}
	for _, s := range st.Desired.Spec.Snapshots {
		snapshots[s.Address] = true
	}
	for _, s := range st.Snapshots.All() {
		if s.BackupOf != "" {
			backups[s.Instance]++
		} else {
			snapshots[s.Address] = true
		}
	}
	note := func(op *Operation) {
		if op.Snapshot != nil && !op.MakesBackup() && !op.Phase.Final() {
			snapshots[op.Snapshot.Address] = true
		}
	}
	for _, op := range st.Operations.All() {
		note(op)
	}
	for i := range planned {
		note(&planned[i])
	}
	for i := range st.Desired.Spec.Instances {
		if in := &st.Desired.Spec.Instances[i]; in.Backup != nil {
			backups[in.Address] = max(backups[in.Address], in.Backup.Keep)
		}
	}
	for a := range snapshots {
		u.add(a, spec.QuotaSnapshots, 1)
	}
	for a, n := range backups {
		u.add(a, spec.QuotaSnapshots, int64(n))
	}
}

// Excess is a resource of which a stack would use more than its quota allows.
type Excess struct {
	Quota               *spec.Quota
	Resource            spec.Resource
	Used, Wanted, Limit int64
}

// Exceeded lists the limits of whole that after exceeds. It leaves out usage that has not grown since before, so that
// a stack whose quota was lowered can still be changed.
func Exceeded(whole *spec.Spec, before, after QuotaUsage) (found []Excess) {
	for i := range whole.Quotas {
		q := &whole.Quotas[i]
		tenant := tenantName(q.Stack, q.Stack != whole.Stack)
		for _, r := range spec.Resources {
			used, wanted := before[tenant][r], after[tenant][r]
			if limit, limited := q.Limits[r]; limited && wanted > limit && wanted > used {
				found = append(found, Excess{Quota: q, Resource: r, Used: used, Wanted: wanted, Limit: limit})
			}
		}
	}
	return found
}

// checkQuotas refuses an approval that takes a stack beyond its quota.
func (t *transition) checkQuotas(before State) *Refusal {
	if len(t.Whole().Quotas) == 0 {
		return nil
	}
	found := Exceeded(t.Whole(), before.QuotaUsage(nil), t.QuotaUsage(nil))
	if len(found) == 0 {
		return nil
	}
	e := found[0]
	return &Refusal{Code: OverQuota, Message: fmt.Sprintf("stack %s would use %d of %s, and its quota is %d",
		e.Quota.Stack, e.Wanted, e.Resource, e.Limit)}
}
