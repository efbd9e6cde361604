package snapshot

import (
	"fmt"
	"iter"
	"slices"
	"strconv"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/phrase"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// BackupsAtOnce limits the backups that the drift controller has open. An instance with a queued backup gets no other
// operation, so the rest waits for a later plan.
const BackupsAtOnce = 4

// backup is a backup that is due.
type backup struct {
	want      *spec.Instance
	have      *state.Instance
	last      time.Time // the time of the last backup, or zero
	dueAt     time.Time
	reachable bool         // the instance is where its disk can be copied
	jobs      []*draft.Job // the other jobs of the instance
}

// Backups plans to back up the instances whose last backup is older than their interval. A backup runs after the other
// jobs of its instance, unless one of them replaces the disk. backingUp is the result of pending.Resume.
func Backups(given *input.Given, out *draft.Draft, kept []*fleet.Instance, backingUp map[spec.Address]bool) {
	warnDelayed(out, backingUp)
	if len(given.Options.Asks) > 0 {
		return
	}
	if warnProblems(given, out); given.Leaves(plan.ReasonBackup) {
		return
	}
	due := dueBackups(given, out, kept)
	if given.Options.Unasked {
		open := 0
		for _, j := range out.Jobs {
			if j.Op.MakesBackup() {
				open++
			}
		}
		slices.SortStableFunc(due, func(a, b *backup) int { return a.dueAt.Compare(b.dueAt) })
		due = due[:min(len(due), max(0, BackupsAtOnce-open))]
	}
	taken := map[spec.Address]bool{}
	for _, b := range due {
		address := backupName(given, b.want, taken)
		taken[address] = true
		planBackup(given, out, b, address)
	}
}

// warnDelayed warns about jobs that have to wait for a backup in progress.
func warnDelayed(out *draft.Draft, backingUp map[spec.Address]bool) {
	warned := map[spec.Address]bool{}
	for _, j := range out.Jobs {
		if a := j.Op.Instance; backingUp[a] && !warned[a] {
			warned[a] = true
			out.Warn(plan.Message{
				Code: plan.CodeBackingUp, Address: a,
				Summary: fmt.Sprintf("the disks of %s are being copied: what is done to it begins after that", a),
			})
		}
	}
}

// dueBackups returns the backups that are due and can be made, in spec order.
func dueBackups(given *input.Given, out *draft.Draft, kept []*fleet.Instance) []*backup {
	var due []*backup
	of := map[spec.Address]*backup{}
	last := lastBackups(given.State)
	for i := range given.Spec.Instances {
		in := &given.Spec.Instances[i]
		if in.Backup == nil || !given.Owns(in.Address) || slices.Contains(given.Options.NoBackup, in.Address) {
			continue
		}
		have, placed := given.State.Instances.Get(string(in.Address))
		if s, shelved := given.State.Shelved.Get(string(in.Address)); shelved && !placed { // This plan may unshelve it.
			have = &s.Instance
		}
		if have == nil {
			continue
		}
		if o := have.Lacks(state.CanSnapshot); o != nil {
			out.Warn(plan.Message{Code: plan.CodeAdopted, Address: in.Address, Source: in.Source,
				Summary: fmt.Sprintf("%s gets no %ss, it %s", in.Address, in.Backup.Noun(), o)})
			continue
		}
		b := &backup{want: in, have: have, last: last[have.UUID]}
		if b.dueAt = dueTime(in, have, b.last); !b.dueAt.After(given.Now) {
			of[in.Address], due = b, append(due, b)
		}
	}
	if len(due) == 0 {
		return nil
	}
	for _, inst := range kept {
		if b := of[inst.Address()]; b != nil {
			b.reachable = true
		}
	}
	for _, j := range out.Jobs {
		if b := of[j.Op.Instance]; b != nil {
			b.jobs = append(b.jobs, j)
		}
	}
	return slices.DeleteFunc(due, func(b *backup) bool { return !b.isPossible() })
}

// isPossible reports whether there is a disk to copy when the rest of the plan is done.
func (b *backup) isPossible() bool {
	rescued := b.have.Rescued()
	for _, j := range b.jobs {
		switch {
		case j.Op.Action == state.Shelve, j.Op.Action == state.Rescue, j.Op.MakesBackup():
			return false
		case j.Op.Action == state.Unrescue:
			rescued = false
		case !j.Approved && (j.Op.Kind.Returns() || j.Op.Kind.FromDead()):
			b.reachable = true
		}
	}
	return b.reachable && !rescued
}

// planBackup adds the job that makes a backup.
func planBackup(given *input.Given, out *draft.Draft, b *backup, address spec.Address) {
	reason := state.Reason{Code: plan.ReasonBackup, Message: "the first one"}
	if !b.last.IsZero() {
		reason.Message = fmt.Sprintf("the last one is %s old", phrase.Age(given.Now.Sub(b.last)))
	}
	op := state.Operation{Action: state.TakeSnapshot, Instance: b.want.Address, From: b.have.Host, Reason: reason}
	detail := fmt.Sprintf("a full copy of its root disk, at most %s", phrase.Bytes(b.have.Size.DiskMiB<<20))
	if !b.want.Backup.Elsewhere() {
		op.Snapshot = &state.DiskSnapshot{Address: address, BackupOf: b.have.UUID}
	} else if store, ok := storeOf(given, out, b.want); ok {
		op.Kind, op.Backup, detail = state.Elsewhere, &state.BackupJob{Store: store}, describeCopy(b.want, b.have)
	} else {
		return
	}
	out.Add(&draft.Job{
		Op: op, From: -1, To: -1, Occupant: given.Occupant(b.have),
		RunsFirst: slices.ContainsFunc(b.jobs, func(j *draft.Job) bool { return j.Op.Action == state.Rebuild }),
	}, &plan.Change{
		Address: b.want.Address, Name: b.want.Address.Short(), Action: plan.ActBackup, From: b.have.Host,
		Reason: reason, Details: []string{detail},
	})
}

// backupName names a backup after its instance and the time.
func backupName(given *input.Given, in *spec.Instance, taken map[spec.Address]bool) spec.Address {
	name := in.Name + "-backup-" + given.Now.UTC().Format("20060102T150405Z")
	for n := 1; ; n++ {
		address := spec.NewAddress("snapshot", name).In(in.Address.Tenant())
		if n > 1 {
			address = spec.NewAddress("snapshot", name+"-"+strconv.Itoa(n)).In(in.Address.Tenant())
		}
		if _, made := given.State.Snapshots.Get(string(address)); !made && !taken[address] &&
			given.Index.Images[address] == nil {
			return address
		}
	}
}

// NextBackup returns the earliest time after now at which a backup becomes due, or the zero time.
func NextBackup(st state.State, now time.Time) (next time.Time) {
	for _, at := range DueTimes(st) {
		if at.After(now) && (next.IsZero() || at.Before(next)) {
			next = at
		}
	}
	return next
}

// DueTimes yields each placed instance that has a backup block, with the time at which its next backup is due.
func DueTimes(st state.State) iter.Seq2[*spec.Instance, time.Time] {
	return func(yield func(*spec.Instance, time.Time) bool) {
		last, instances := lastBackups(st), st.Whole().Instances
		for i := range instances {
			in := &instances[i]
			if in.Backup == nil {
				continue
			}
			if have, ok := st.Instances.Get(string(in.Address)); ok && !yield(in, dueTime(in, have, last[have.UUID])) {
				return
			}
		}
	}
}

// dueTime returns one interval after the last backup, or after the instance's creation, when its disk still equalled
// its image.
func dueTime(in *spec.Instance, have *state.Instance, last time.Time) time.Time {
	if last.Before(have.CreatedAt) {
		last = have.CreatedAt
	}
	return last.Add(in.Backup.Interval)
}

// lastBackups returns when the last backup of each instance was made, by UUID.
func lastBackups(st state.State) map[string]time.Time {
	last := map[string]time.Time{}
	for _, s := range st.Snapshots.All() {
		if s.BackupOf != "" && s.At.After(last[s.BackupOf]) {
			last[s.BackupOf] = s.At
		}
	}
	for _, b := range st.Backups.All() {
		if _, flaw := st.Chain(b); flaw == "" && b.Origin == nil && b.At.After(last[b.UUID]) {
			last[b.UUID] = b.At
		}
	}
	return last
}
