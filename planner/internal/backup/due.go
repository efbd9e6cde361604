package backup

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/snapshot"
	"github.com/novaplan/novaplan/planner/internal/volume"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// dueCopy is a backup or a scheduled snapshot that is due.
type dueCopy struct {
	Turn
	want      *spec.Instance
	have      *state.Instance
	volume    *state.Volume // if want and have stand for one
	host      spec.Address
	full      bool         // see spreadFullCopies
	reachable bool         // the instance is where its disk can be copied
	jobs      []*draft.Job // the other jobs of the instance
	obstacle  string       // why it can't be made, or ""
}

// PlanDue plans the backups and scheduled snapshots that are due, if their windows are open. Each runs after the other
// jobs of its instance, unless one of them replaces the disk. backingUp is the result of pending.Resume.
func PlanDue(
	given *input.Given, holds input.Holds, hosts *fleet.Hosts, volumes *volume.Ledger, out *draft.Draft,
	kept []*fleet.Instance, backingUp map[spec.Address]bool,
) {
	warnDelayed(given, out, backingUp)
	if len(given.Options.Asks) > 0 {
		return
	}
	warnBandwidth(given, out)
	warnKeptLess(given, out)
	if warnProblems(given, out); given.Leaves(plan.ReasonBackup) {
		return
	}
	tt := newTimetable(given.State)
	due := dueForInstances(given, holds, hosts, out, tt, kept)
	due = append(due, dueForVolumes(given, holds, volumes, out, tt)...)
	storing := given.State.StoringBackups()
	due = slices.DeleteFunc(due, func(b *dueCopy) bool { return storing[b.Address] })
	warnLeftOut(given, out, due)
	due = slices.DeleteFunc(due, func(b *dueCopy) bool { return b.obstacle != "" })
	if sortByUrgency(due); given.Options.Unasked {
		due = selectStartable(given, due)
	}
	spreadFullCopies(given, tt, due)
	taken := map[spec.Address]bool{}
	for _, b := range due {
		address := snapshot.ScheduledAddress(given, b.want, taken)
		taken[address] = true
		planCopy(given, out, b, address)
	}
}

// warnDelayed warns about jobs that have to wait for a backup in progress, or that end it.
func warnDelayed(given *input.Given, out *draft.Draft, backingUp map[spec.Address]bool) {
	warned, backups := map[spec.Address]bool{}, map[spec.Address]*state.Operation{}
	for op := range given.State.Open() {
		if op.IsScheduledCopy() {
			backups[op.Subject()] = op
		}
	}
	for _, j := range out.Jobs {
		if a := j.Op.Subject(); backingUp[a] && !warned[a] && !j.Approved && given.State.GivesWay(backups[a], &j.Op) {
			warned[a] = true
			out.Warn(plan.Message{Code: plan.CodeBackingUp, Address: a,
				Summary: fmt.Sprintf("the scheduled copy of %s gives way, and is made again afterwards", a)})
		}
	}
	for _, j := range out.Jobs {
		if a := j.Op.Subject(); backingUp[a] && !warned[a] {
			warned[a] = true
			out.Warn(plan.Message{
				Code: plan.CodeBackingUp, Address: a,
				Summary: fmt.Sprintf("the disks of %s are being copied: what is done to it begins after that", a),
				Detail: []string{
					advise.Command("cancel %s", backups[a].ID) + " ends the copy, which is made again later.",
				},
			})
		}
	}
}

// warnBandwidth warns if a tenant asks for more or less than the fleet allows.
func warnBandwidth(given *input.Given, out *draft.Draft) {
	for i := range given.Spec.Instances {
		in := &given.Spec.Instances[i]
		if in.Backup == nil || in.Address.Tenant() != given.Options.Tenant {
			continue
		}
		own, gets := in.Backup.BandwidthMiBps, given.Spec.Backup.BandwidthOf(in.Address, in.Backup)
		if own == 0 || own == gets {
			continue
		}
		format := "the fleet limits the backups of %s to %d MiB/s: write bandwidth = %[2]d"
		if gets > own {
			format = "the backups of %s get %d MiB/s, because other backups wait for them: write bandwidth = %[2]d"
		}
		out.Warn(plan.Message{Code: plan.CodeBackingUp, Address: in.Address, Source: in.Source,
			Summary: fmt.Sprintf(format, in.Address, gets)})
		return
	}
}

// warnLeftOut adds one warning for each obstacle to backups that are due.
func warnLeftOut(given *input.Given, out *draft.Draft, due []*dueCopy) {
	if !given.AnswersForAllWork() {
		return
	}
	var firsts []*dueCopy
	subjects := map[string][]spec.Address{}
	for _, b := range due {
		if b.obstacle == "" {
			continue
		}
		if subjects[b.obstacle] == nil {
			firsts = append(firsts, b)
		}
		subjects[b.obstacle] = append(subjects[b.obstacle], b.Address)
	}
	for _, b := range firsts {
		out.Warn(plan.Message{Code: plan.CodeLeftOut, Address: b.Address, Source: b.want.Source,
			Summary: fmt.Sprintf("the %s of %s is due, and is left out: %s",
				b.want.Backup.Noun(), phrase.Addresses(subjects[b.obstacle]), b.obstacle)})
	}
}

// dueForInstances returns the backups that are due, in spec order. It leaves those to a later plan that only other work
// on their instance keeps from being made.
func dueForInstances(
	given *input.Given, holds input.Holds, hosts *fleet.Hosts, out *draft.Draft, tt *timetable, kept []*fleet.Instance,
) []*dueCopy {
	var due []*dueCopy
	of := map[spec.Address]*dueCopy{}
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
		obstacle := ""
		if o := have.Lacks(state.CanCopyDisks); o != nil {
			out.WarnUnreached(plan.Message{Code: plan.CodeAdopted, Address: in.Address, Source: in.Source,
				Summary: fmt.Sprintf("%s gets no %ss, it %s", in.Address, in.Backup.Noun(), o)})
			obstacle = fmt.Sprintf("it %s", o)
		}
		if turn := tt.turnOf(in.Address, in.Backup, have.UUID, have.CreatedAt); !turn.Next(given.Now).After(given.Now) {
			b := &dueCopy{Turn: turn, want: in, have: have, host: have.Host, obstacle: obstacle}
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
	return slices.DeleteFunc(due, func(b *dueCopy) bool {
		if b.isPossible() {
			return false
		}
		have, placed := given.State.Instances.Get(string(b.Address))
		if !placed || len(b.jobs) > 0 { // The disks of a shelved instance don't change.
			return true
		}
		b.obstacle = "it is rescued"
		if !b.reachable {
			inst := &fleet.Instance{Have: have, Want: b.want, Host: hosts.Get(have.Host)}
			b.obstacle = "it " + guard.DescribeUndecidable(given, holds, out, inst)
		}
		return false
	})
}

// isPossible reports whether there is a disk to copy when the rest of the plan is done.
func (b *dueCopy) isPossible() bool {
	rescued := b.have.Rescued()
	for _, j := range b.jobs {
		switch {
		case j.Op.Action == state.Shelve, j.Op.Action == state.Rescue, j.Op.IsScheduledCopy():
			return false
		case j.Op.Action == state.Unrescue:
			rescued = false
		case !j.Approved && (j.Op.Kind.Returns() || j.Op.Kind.FromDead()):
			b.reachable = true
		}
	}
	return b.reachable && !rescued
}

// planCopy adds the job that makes a backup, or else the scheduled snapshot with this address.
func planCopy(given *input.Given, out *draft.Draft, b *dueCopy, address spec.Address) {
	reason := state.Reason{Code: plan.ReasonBackup, Message: "the first one"}
	if !b.Last.IsZero() {
		reason.Message = fmt.Sprintf("the last one is %s old", phrase.Age(given.Now.Sub(b.Last)))
	}
	var op state.Operation
	var details []string
	if !b.want.Backup.HasPlace() {
		op = snapshot.ScheduledOperation(address, b.want.Backup, b.have.UUID, reason)
	} else if job, ok := backupJobOf(given, out, b.want, b.have); ok {
		op, details = state.BackupOperation(job, reason), []string{describeCopy(b.want, b.have, job)}
		op.Backup.Full = b.full
		details = append(details, describePushedOut(given, b.have, b.want.Backup, job)...)
	} else {
		return
	}
	op.Instance, op.From = b.want.Address, b.have.Host
	if b.volume != nil {
		op.Instance, op.Volume = "", b.volume
	}
	if op.Snapshot != nil {
		details = snapshot.Choose(given, out, &op)
	}
	out.Add(&draft.Job{
		Op: op, From: -1, To: -1, Occupant: given.Occupant(b.have),
		RunsFirst: slices.ContainsFunc(b.jobs, func(j *draft.Job) bool { return j.Op.Action == state.RebuildOrRestore }),
	}, &plan.Change{
		Address: b.want.Address, Name: b.want.Address.Short(), Action: plan.ActScheduledCopy, From: b.have.Host,
		Reason: reason, Details: details, Facts: plan.Facts{Snapshot: op.Snapshot != nil},
	})
}
