package state

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/stack"
)

// QuotaUsage is how much of each resource the stacks use, by tenant name.
//
// For each object it counts the largest of its desired size, its recorded size, and any size that an operation or a
// revert may bring back. A quota therefore holds however operations end: as in Nova, room is free once the guest is
// gone.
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
	st = st.Unabridged()
	u := st.usageUnder("", planned)
	st.countTrash(u)
	return u
}

// QuotaUsageOf returns the usage of one stack, without counting other tenants. It is never nil.
func (st State) QuotaUsageOf(tenant string) map[spec.Resource]int64 {
	u := st.usageUnder(prefixOf(tenant), nil)
	st.countTrash(u)
	u.add(spec.Address(tenant+"/"), spec.QuotaInstances, 0)
	return u[tenant]
}

// usageUnder counts all but the trash, for the stacks whose addresses begin with prefix.
func (st State) usageUnder(prefix string, planned []Operation) QuotaUsage {
	u := QuotaUsage{}
	if wanted := st.Wanted(); wanted != nil {
		st.Desired = wanted
	} else {
		st.Desired = NewDesired(&spec.Spec{})
	}
	open := slices.Clip(planned)
	for op := range st.Open() {
		if op.mayUseQuota() {
			open = append(open, *op)
		}
	}
	st.countInstances(u, prefix, open)
	st.countVolumes(u, prefix, open)
	st.countSnapshots(u, prefix, open)
	st.countAddresses(u, prefix)
	for i := range st.Desired.Spec.Networks {
		if n := &st.Desired.Spec.Networks[i]; n.SegmentationID != 0 {
			u.add(n.Address, spec.QuotaNetworks, 1)
		}
	}
	maps.DeleteFunc(u, func(tenant string, _ map[spec.Resource]int64) bool {
		return !strings.HasPrefix(tenant+"/", prefix) // These were counted only in part.
	})
	return u
}

// wantedUnder yields the instances of the spec whose addresses begin with prefix.
func (st State) wantedUnder(prefix string) iter.Seq[*spec.Instance] {
	return func(yield func(*spec.Instance) bool) {
		blocks := blocksUnder(st.Desired.Spec.Instances, prefix)
		for i := range blocks {
			if !yield(&blocks[i]) {
				return
			}
		}
	}
}

// blocksUnder returns the blocks of the tenant with a prefix, or all if that is empty.
func blocksUnder[T any, B spec.Block[T]](whole []T, prefix string) []T {
	if prefix == "" {
		return whole
	}
	return stack.Of[T, B](whole, strings.TrimSuffix(prefix, "/"))
}

func (st State) countInstances(u QuotaUsage, prefix string, open []Operation) {
	sizes := map[spec.Address]Size{}
	note := func(a spec.Address, s Size) {
		known := sizes[a]
		sizes[a] = Size{
			VCPUs: max(known.VCPUs, s.VCPUs), MemoryMiB: max(known.MemoryMiB, s.MemoryMiB),
			DiskMiB:      max(known.DiskMiB, s.DiskMiB),
			EphemeralMiB: max(known.EphemeralMiB, s.EphemeralMiB), SwapMiB: max(known.SwapMiB, s.SwapMiB),
		}
	}
	for in := range st.wantedUnder(prefix) {
		note(in.Address, st.Desired.SizeOf(in))
	}
	for _, in := range st.Instances.Prefix(prefix) {
		note(in.Address, in.Size)
		if in.Kept != nil {
			note(in.Address, in.Kept.Size)
		}
	}
	for i := range open {
		if op := &open[i]; op.Action == Create && op.Build != nil {
			note(op.Instance, op.Build.Size)
		}
	}
	for _, s := range st.Shelved.Prefix(prefix) {
		note(s.Instance.Address, s.Instance.Size)
	}
	for a, s := range sizes {
		u.add(a, spec.QuotaInstances, 1)
		u.add(a, spec.QuotaVCPUs, int64(s.VCPUs))
		u.add(a, spec.QuotaRAM, s.MemoryMiB)
		for _, mib := range []int64{s.DiskMiB, s.EphemeralMiB, s.SwapMiB} {
			u.add(a, spec.QuotaDisk, mib)
		}
		if st.hasReplica(a) {
			u.add(a, spec.QuotaDisk, s.DiskMiB)
			u.add(a, spec.QuotaDisk, s.EphemeralMiB)
		}
	}
}

func (st State) countVolumes(u QuotaUsage, prefix string, open []Operation) {
	sizes := map[spec.Address]int64{}
	for _, v := range blocksUnder(st.Desired.Spec.Volumes, prefix) {
		sizes[v.Address] = int64(v.Size)
	}
	for _, v := range st.Volumes.Prefix(prefix) {
		sizes[v.Address] = max(sizes[v.Address], v.Bytes>>20)
	}
	for i := range open {
		if v := open[i].Volume; v != nil {
			sizes[v.Address] = max(sizes[v.Address], v.Bytes>>20)
		}
	}
	replicated := st.replicatedVolumes(prefix)
	for a, mib := range sizes {
		u.add(a, spec.QuotaVolumes, 1)
		if u.add(a, spec.QuotaDisk, mib); replicated[a] {
			u.add(a, spec.QuotaDisk, mib)
		}
	}
}

// replicatedVolumes returns the volumes that a replica has, or is to get.
func (st State) replicatedVolumes(prefix string) map[spec.Address]bool {
	all := map[spec.Address]bool{}
	for in := range st.wantedUnder(prefix) {
		for i := 0; in.Replica != nil && i < len(in.Attach); i++ {
			all[in.Attach[i].Volume] = true
		}
	}
	for _, v := range st.Volumes.Prefix(prefix) {
		if v.Instance != "" && st.hasReplica(v.Instance) {
			all[v.Address] = true
		}
	}
	return all
}

// countSnapshots counts the backups of an instance as the number that it keeps, so that making one needs no room.
// A snapshot of a whole guest counts once for each disk.
func (st State) countSnapshots(u QuotaUsage, prefix string, open []Operation) {
	snapshots, backups := map[spec.Address]int{}, map[string]int{}
	for _, s := range st.Desired.Spec.Snapshots {
		snapshots[s.Address] = 1
		if s.AllDisks {
			snapshots[s.Address] = st.countDisks(s.Instance)
		}
	}
	for _, s := range st.Snapshots.Prefix(prefix) {
		if s.ScheduledFor != "" {
			backups[s.ScheduledFor] += max(1, len(s.Parts))
		}
		if !s.Temporary {
			snapshots[s.Address] = max(1, len(s.Parts))
		}
	}
	st.countUnprunedBackups(u, prefix)
	for i := range open {
		if open[i].Kind == HoldBackups && open[i].Backup != nil {
			st.countNewHolds(u, open[i].Backup.IDs)
		}
		if op := &open[i]; op.Snapshot != nil && !op.IsScheduledCopy() && !op.Snapshot.Temporary {
			snapshots[op.Snapshot.Address] = 1
			if op.Snapshot.Only != "" {
				snapshots[op.Snapshot.Address] += strings.Count(op.Snapshot.Only, ",")
			} else if op.Snapshot.AllDisks {
				snapshots[op.Snapshot.Address] = st.countDisks(op.Instance)
			}
		}
	}
	for a, n := range snapshots {
		u.add(a, spec.QuotaSnapshots, int64(n))
	}
	for _, v := range blocksUnder(st.Desired.Spec.Volumes, prefix) {
		if b := v.Backup; b != nil {
			u.add(v.Address, spec.QuotaSnapshots, int64(b.Keep+b.KeepDaily+b.KeepWeekly+b.KeepMonthly))
		}
	}
	for in := range st.wantedUnder(prefix) {
		if in.Backup == nil {
			continue
		}
		toCome := in.Backup.Keep
		if b := in.Backup; b.HasPlace() { // The snapshots that it may have made before are counted above.
			u.add(in.Address, spec.QuotaSnapshots, int64(toCome+b.KeepDaily+b.KeepWeekly+b.KeepMonthly))
			continue
		}
		if in.Backup.AllDisks {
			toCome *= st.countDisks(in.Address)
		}
		if have, ok := st.Instances.Get(string(in.Address)); ok {
			toCome -= backups[have.UUID]
		} else if s, ok := st.Shelved.Get(string(in.Address)); ok {
			toCome -= backups[s.Instance.UUID]
		}
		u.add(in.Address, spec.QuotaSnapshots, int64(toCome))
	}
}

// countNewHolds counts the backups that countUnprunedBackups will, once they are held.
func (st State) countNewHolds(u QuotaUsage, ids []string) {
	for _, id := range ids {
		if b, ok := st.Backups.Get(id); ok && st.prunes(b) {
			u.add(b.Instance, spec.QuotaSnapshots, 1)
		}
	}
}

// countUnprunedBackups counts the backups that no backup block answers for. The end of a long chain is free, because
// ChainEnd has bounded it already. Otherwise a tenant could not delete a guest whose chains are long.
func (st State) countUnprunedBackups(u QuotaUsage, prefix string) {
	for g := range st.backupGroups() {
		if !strings.HasPrefix(string(g.newest.Instance), prefix) || st.prunes(g.newest) {
			continue
		}
		n := g.count
		if st.Level >= levelDrift && g.newest.Hold == nil {
			n = g.short
		}
		u.add(g.newest.Instance, spec.QuotaSnapshots, int64(n))
	}
	for _, left := range st.Unfinished.All() { // That of a subject which exists becomes its next backup.
		if have, ok := st.BackupSubject(left.Instance); strings.HasPrefix(string(left.Instance), prefix) &&
			(!ok || have.UUID != left.UUID) {
			u.add(left.Instance, spec.QuotaSnapshots, 1)
		}
	}
}

// countAddresses counts the addresses that tenants use on other stacks' networks. A NIC's addresses of both families
// count as one.
func (st State) countAddresses(u QuotaUsage, prefix string) {
	type lease struct {
		network spec.Address
		ip      string
	}
	counts, fixed := map[spec.Address]int{}, map[lease]bool{}
	isForeign := func(a, network spec.Address) bool { return a.Tenant() != "" && a.Tenant() != network.Tenant() }
	for in := range st.wantedUnder(prefix) {
		for _, n := range in.NICs {
			if isForeign(in.Address, n.Network) {
				counts[in.Address] += 1 + len(n.ExtraIPs)
				fixed[lease{n.Network, n.FixedIP}] = true
			}
		}
	}
	note := func(in *Instance) {
		has := 0
		for _, n := range in.NICs {
			if isForeign(in.Address, n.Network) {
				has += 1 + len(strings.Fields(n.Extra))
			}
		}
		if has > 0 && has > counts[in.Address] {
			counts[in.Address] = has
		}
	}
	for _, in := range st.Instances.Prefix(prefix) {
		note(in)
	}
	for _, s := range st.Shelved.Prefix(prefix) {
		note(&s.Instance)
	}
	for _, o := range st.Objects.Prefix(prefix) {
		port := lease{spec.Address(o.Attributes[PortNetwork]), o.Attributes[PortIP]}
		if port.ip != "" && o.Address.Kind() == PortKind && isForeign(o.Address, port.network) && !fixed[port] {
			counts[o.Address] = 1
		}
	}
	for a, n := range counts {
		u.add(a, spec.QuotaAddresses, int64(n))
	}
}

// Excess is a resource of which a stack would use more than its quota allows.
type Excess struct {
	Quota               *spec.Quota
	Resource            spec.Resource
	Used, Wanted, Limit int64
}

// Exceeded lists the limits in force that after exceeds. It leaves out usage that has not grown since before, so that
// a stack whose quota was lowered can still be changed.
func (st State) Exceeded(before, after QuotaUsage) (found []Excess) {
	for _, tenant := range slices.Sorted(maps.Keys(after)) {
		q := st.QuotaOf(cmp.Or(tenant, st.Whole().Stack))
		for _, r := range spec.Resources {
			used, wanted := before[tenant][r], after[tenant][r]
			// Nothing is refused for going to the trash; see CheckTrash.
			if limit, limited := q.Limit(r); limited && wanted > limit && wanted > used && r != spec.QuotaTrash {
				found = append(found, Excess{Quota: q, Resource: r, Used: used, Wanted: wanted, Limit: limit})
			}
		}
	}
	return found
}

// checkQuotas refuses an approval that takes a stack beyond its quota.
func (t *transition) checkQuotas(before State) *Refusal {
	if !t.HasQuotas() {
		return nil
	}
	return t.checkGrowth(before, "")
}

// checkQuotasOfWork is checkQuotas for an approval that only adds or withdraws operations. Those alone can then use
// more, so it counts the stacks in which they make something.
func (t *transition) checkQuotasOfWork(before State, ops []Operation) *Refusal {
	if !t.HasQuotas() {
		return nil
	}
	for _, prefix := range prefixesOfWork(ops) {
		if refused := t.checkGrowth(before, prefix); refused != nil {
			return refused
		}
	}
	return nil
}

// ExceededBy lists the limits that would be exceeded if the operations were approved too.
func (st State) ExceededBy(planned []Operation) (found []Excess) {
	st = st.Unabridged()
	for _, prefix := range prefixesOfWork(planned) {
		found = append(found, st.Exceeded(st.usageUnder(prefix, nil), st.usageUnder(prefix, planned))...)
	}
	return found
}

// prefixesOfWork returns the prefixes of the stacks in which operations make something. That of the host stack covers
// all others.
func prefixesOfWork(ops []Operation) (prefixes []string) {
	for i := range ops {
		if ops[i].Kind == HoldBackups && ops[i].Backup != nil {
			prefixes = append(prefixes, prefixOf(ops[i].Backup.Subject.Tenant()))
		}
		for _, a := range ops[i].Subjects() {
			if a != "" && ops[i].mayUseQuota() {
				prefixes = append(prefixes, prefixOf(a.Tenant()))
			}
		}
	}
	if slices.Sort(prefixes); slices.Contains(prefixes, "") {
		return []string{""}
	}
	return slices.Compact(prefixes)
}

func (o *Operation) mayUseQuota() bool { return o.Build != nil || o.Volume != nil || o.Snapshot != nil }

// prefixOf returns a prefix that the addresses of a stack have.
func prefixOf(tenant string) string { return strings.TrimPrefix(tenant+"/", "/") }

// checkGrowth is checkQuotas for the stacks under a prefix. It counts twice only if a stack is beyond a limit.
func (t *transition) checkGrowth(before State, prefix string) *Refusal {
	after := t.usageUnder(prefix, nil)
	found := t.Exceeded(nil, after)
	if len(found) > 0 {
		found = t.Exceeded(before.usageUnder(prefix, nil), after)
	}
	if len(found) == 0 {
		return nil
	}
	e := found[0]
	return &Refusal{Code: OverQuota, Message: fmt.Sprintf("stack %s would use %d of %s, and its quota is %d",
		e.Quota.Stack, e.Wanted, e.Resource, e.Limit)}
}
