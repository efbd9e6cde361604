package backup

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/compat"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Problem is why the next backup or scheduled snapshot of an instance would fail.
type Problem struct {
	Instance spec.Address
	Host     spec.Address // "" if the cause is on the controller
	Why      string       // the problem and its remedy
}

// backupJobsSince is the first version of libvirt that copies several disks at one instant.
const backupJobsSince = 7_002_000

// Problems returns the known reasons why the backups of s will fail, in spec order.
func Problems(st state.State, s *spec.Spec, seen *observed.Fleet) (all []Problem) {
	for in := range s.BackupSubjects {
		if why := seen.BackupFolders[in.Address]; why != "" && in.Backup.Folder != "" {
			all = append(all, Problem{Instance: in.Address, Why: why})
		}
		have, placed := st.Instances.Get(string(in.Address))
		if !placed {
			continue
		}
		if o := have.Lacks(state.CanCopyDisks); o != nil {
			all = append(all, Problem{in.Address, have.Host, fmt.Sprintf("it %s", o)})
		} else if others := findOtherDisks(st, have, seen); len(others) > 0 {
			all = append(all, Problem{in.Address, have.Host,
				fmt.Sprintf("it is frozen, because its domain %s: `novaplan plan` shows how to go on", others[0])})
		} else if why := findHostProblem(st, s, in.Backup, have, seen); why != "" {
			all = append(all, Problem{in.Address, have.Host, why})
		}
	}
	return all
}

// findOtherDisks returns the differences that freeze an instance, unless an operation may be causing them.
func findOtherDisks(st state.State, have *state.Instance, seen *observed.Fleet) []state.OtherDisk {
	h := seen.Hosts[have.Host]
	if h == nil || !h.Reachable || st.Busy(have.Address) != nil && have.Phase != state.Frozen {
		return nil
	}
	for i := range h.Domains {
		if d := &h.Domains[i]; d.UUID == have.UUID && d.Generation >= have.Generation {
			return d.OtherDisks(st, have)
		}
	}
	return nil
}

// CopyOf returns the disks that a backup block has QEMU copy, and the pool that it writes them to.
func CopyOf(s *spec.Spec, b *spec.Backup, have *state.Instance) (disks []state.Disk, into state.Pool) {
	for _, d := range have.BackedUpDisks() {
		if b.HasPlace() || b.AllDisks || d.Name == "root" {
			disks = append(disks, d.Disk)
		}
	}
	if at := slices.IndexFunc(s.Pools, func(p spec.Pool) bool { return p.Address == b.Pool }); at >= 0 {
		return disks, state.NewPool(s.Pools[at])
	}
	if b.HasPlace() {
		return disks, have.Pool.FilePool()
	}
	return disks, have.Pool
}

// IsStreamed reports whether the backups of a block leave the host without a copy there.
func IsStreamed(b *spec.Backup) bool {
	return b.HasPlace() && (b.Pool == "" || b.Key != "")
}

// streamMiB is the room that a backup needs to begin, if it IsStreamed.
const streamMiB = 4

// findHostProblem returns why an instance's host can't make its copy, or "". It counts only the room of the disks'
// own files, so the operation may still find that there is too little.
func findHostProblem(st state.State, s *spec.Spec, b *spec.Backup, have *state.Instance, seen *observed.Fleet) string {
	h := seen.Hosts[have.Host]
	if h == nil || !h.Reachable {
		return ""
	}
	version, known := compat.ParseVersion(h.Inventory.Capabilities["libvirt_version"])
	if known && version < backupJobsSince && b.HasPlace() {
		return fmt.Sprintf("%s has libvirt %d.%d, and backups need 7.2: upgrade it, or move the instance",
			have.Host, version/1_000_000, version/1000%1000)
	}
	disks, into := CopyOf(s, b, have)
	if p := h.PoolProblem(into.Dir()); p != nil {
		return fmt.Sprintf("pool %s on %s %s", p.Path, have.Host, p.Clause())
	}
	if h.LooksUnmounted(into.Dir()) {
		return fmt.Sprintf("pool %s on %s %s", into.Dir(), have.Host, observed.UnmountedClause)
	}
	var written int64
	for _, d := range disks {
		if have.PoolOf(d).Traits().Thin || !into.Traits().Thin { // Otherwise its size says nothing of its data.
			written += max(h.Written[d.Path], seen.Written[d.Path])
		}
	}
	remedy := "free some, or give the backup block another pool"
	if IsStreamed(b) {
		written, remedy = streamMiB, "free some"
	}
	for _, p := range h.Inventory.Pools {
		if p.Path == into.Dir() && p.CapacityMiB > 0 && written > p.AvailableMiB {
			return fmt.Sprintf("a copy takes at least %s, and pool %s on %s has %d MiB left: %s",
				phrase.RoughBytes(written<<20), p.Path, have.Host, p.AvailableMiB, remedy)
		}
	}
	return ""
}

// warnProblems adds one warning for each cause among the Problems of the stack's instances.
func warnProblems(given *input.Given, out *draft.Draft) {
	warnAlwaysFull(given, out)
	warnUnreadable(given, out)
	var causes []string
	instances := map[string][]spec.Address{}
	for _, p := range Problems(given.State, given.Spec, given.Observed) {
		have, placed := given.State.Instances.Get(string(p.Instance))
		if !given.Owns(p.Instance) || placed && have.Lacks(state.CanCopyDisks) != nil { // See dueForInstances.
			continue
		}
		if instances[p.Why] == nil {
			causes = append(causes, p.Why)
		}
		instances[p.Why] = append(instances[p.Why], p.Instance)
	}
	for _, why := range causes {
		first := given.Index.BackupSubject(instances[why][0])
		out.Warn(plan.Message{Code: plan.CodeBackupFails, Address: first.Address, Source: first.Source,
			Summary: fmt.Sprintf("the next %s of %s will fail: %s", first.Backup.Noun(),
				phrase.Addresses(instances[why]), why)})
	}
}

// warnAlwaysFull warns of the backups that can't be incremental, in the plan that brings this about.
func warnAlwaysFull(given *input.Given, out *draft.Draft) {
	if !slices.ContainsFunc(given.Spec.Pools, func(p spec.Pool) bool { return p.Traits().Format == "raw" }) {
		return
	}
	var full []spec.Address
	isFull := func(d *state.Desired, in *spec.Instance) bool {
		return wantsRawIncrements(given, d, in) &&
			(in.State == spec.Stopped || in.State == spec.Suspended)
	}
	for i := range given.Spec.Instances {
		in := &given.Spec.Instances[i]
		if given.Owns(in.Address) && isFull(given.Desired, in) &&
			!isFull(given.Base(), given.Base().Index.Instances[in.Address]) {
			full = append(full, in.Address)
		}
	}
	if len(full) > 0 {
		out.Warn(plan.Message{Code: plan.CodeUnsupported, Address: full[0], Source: given.Index.Instances[full[0]].Source,
			Summary: "every backup copies the raw disks of " + phrase.Addresses(full) + " in full",
			Detail: []string{`Only disks in a pool of type "dir" keep track of changes while their guest is off. ` +
				"Leave room for that, or keep fewer."},
		})
	}
}

// wantsRawIncrements reports whether an instance of d, which may be nil, asks for incremental backups of a raw disk.
func wantsRawIncrements(given *input.Given, d *state.Desired, in *spec.Instance) bool {
	if in == nil || !in.Backup.HasPlace() || in.Backup.FullEvery == 1 {
		return false
	}
	isRaw := func(named spec.Address, otherwise state.Pool) bool {
		p := d.Index.Pools[cmp.Or(named, given.PoolAddress(otherwise))]
		return p != nil && p.Traits().Format == "raw"
	}
	return (in.Adopt == nil || in.Pool != "") && isRaw(in.Pool, given.PoolOf(in)) ||
		slices.ContainsFunc(in.Attach, func(a spec.Attach) bool {
			v := d.Index.Volumes[a.Volume]
			return v != nil && isRaw(v.Pool, given.PoolOfVolume(v))
		})
}
