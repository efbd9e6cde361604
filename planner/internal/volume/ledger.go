package volume

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Ledger tracks every volume as it will be once the jobs planned so far are done.
type Ledger struct {
	given  *input.Given
	holds  input.Holds
	hosts  *fleet.Hosts
	future *placement.Fleet
	draft  *draft.Draft

	entries     map[spec.Address]*entry
	accessHosts map[string]*fleet.Host // the host through which a shared pool is reached, by directory
	// failures says by incarnation whether the creation of a volume has failed. It is built on first use.
	failures map[spec.Address]map[uint32]bool
}

// NewLedger returns the volumes of the spec and the record, with the approved operations of the draft applied.
func NewLedger(
	given *input.Given, holds input.Holds, hosts *fleet.Hosts, future *placement.Fleet, out *draft.Draft,
) *Ledger {
	l := &Ledger{
		given: given, holds: holds, hosts: hosts, future: future, draft: out, entries: map[spec.Address]*entry{},
	}
	l.load()
	return l
}

// entry is one volume and the decisions about it so far.
type entry struct {
	want      *spec.Volume  // nil if it left the spec
	have      *state.Volume // its state after the jobs in wait; nil if it does not exist by then
	wait      []*draft.Job  // the jobs that its next job must wait for
	busy      bool          // this plan must add no further job for it
	undeleted bool          // it comes back from the trash

	awaitsRestore bool // this plan creates it only to restore it
}

// markDetached notes that no instance has the volume once the jobs in wait are done.
func (v *entry) markDetached() {
	next := *v.have
	next.Instance = ""
	v.have = &next
}

func (l *Ledger) load() {
	for i := range l.given.Spec.Volumes {
		l.entries[l.given.Spec.Volumes[i].Address] = &entry{want: &l.given.Spec.Volumes[i]}
	}
	for _, have := range l.given.State.Volumes.All() {
		v := l.entries[have.Address]
		if v == nil {
			v = &entry{}
			l.entries[have.Address] = v
		}
		v.have = have
	}
	for _, j := range l.draft.Jobs {
		if j.Approved && j.Op.Action == state.Create && j.Op.Phase == state.Pending && j.Op.Build != nil {
			l.reserveFor(j.Op.Build)
		}
		if !j.Approved || j.Op.Volume == nil {
			continue
		}
		v := l.entries[j.Op.Volume.Address]
		if v == nil {
			continue
		}
		v.wait = append(v.wait, j)
		switch j.Op.Action {
		case state.CreateVolume:
			v.have = j.Op.Volume
		case state.DeleteVolume, state.Attach, state.Detach, state.MoveDisks, state.RestoreVolume:
			v.busy = true
		}
	}
}

// reserveFor keeps this plan away from the volumes of an instance that waits to be created. The record calls them
// unattached until then, but the create already names their files.
func (l *Ledger) reserveFor(in *state.Instance) {
	for _, d := range in.AttachedVolumes() {
		if v := l.entries[d.Volume.Address]; v != nil {
			v.busy = true
		}
	}
}

// Reconcile attaches volumes to the kept instances and moves their disks between pools. Then it creates, moves, grows
// or deletes the unattached volumes.
func (l *Ledger) Reconcile(kept []*fleet.Instance) {
	if len(l.given.Options.Asks) > 0 {
		return
	}
	for _, inst := range kept {
		for _, at := range l.renamedLast(inst.Want.Attach) {
			if v := l.entries[at.Volume]; inst.Want.Ignores("attach") || !l.refuseSerialClash(inst.Want, v) {
				l.attach(inst, v)
			}
		}
		l.moveOwnDisks(inst)
	}
	for i := range l.given.Spec.Volumes {
		l.reconcileUnattached(l.entries[l.given.Spec.Volumes[i].Address])
	}
	for _, have := range l.given.State.Volumes.All() {
		if v := l.entries[have.Address]; v.want == nil {
			l.delete(v)
		}
	}
}

// Needs returns the constraints that an instance's volumes put on its host.
func (l *Ledger) Needs(in *spec.Instance) []placement.Volume {
	var needs []placement.Volume
	for _, at := range in.Attach {
		v := l.entries[at.Volume]
		switch {
		case v == nil || v.want == nil:
		case v.have == nil:
			needs = append(needs, placement.Volume{
				Address: at.Volume, Pool: l.declaredPool(v.want), MiB: int64(v.want.Size),
			})
		case !v.have.Pool.Shared:
			needs = append(needs, placement.Volume{Address: at.Volume, Pool: v.have.Pool, Host: v.have.Host})
		}
	}
	return needs
}

// addJob adds an operation on a volume, and its line, after the volume's earlier jobs.
func (l *Ledger) addJob(v *entry, op state.Operation, shown plan.ChangeAction, detail string) *draft.Job {
	ch := &plan.Change{
		Address: op.Volume.Address, Name: op.Volume.Address.Short(), Action: shown, From: op.From, To: op.To,
		Reason: op.Reason,
	}
	if op.Instance != "" {
		ch.Address, ch.Name = op.Instance, op.Instance.Short()
	}
	if detail != "" {
		ch.Details = []string{detail}
	}
	j := l.draft.Add(&draft.Job{Op: op, From: -1, To: -1, After: append([]*draft.Job(nil), v.wait...)}, ch)
	if op.Instance != "" {
		l.draft.Track(op.Instance, j)
		if in, ok := l.given.State.Instances.Get(string(op.Instance)); ok {
			j.Occupant = l.given.Occupant(in)
		}
	}
	v.wait = []*draft.Job{j}
	return j
}

// refuseImpossibleEdit refuses to shrink a volume, and reports whether the spec asks for that.
func (l *Ledger) refuseImpossibleEdit(v *entry) bool {
	if v.want == nil || v.have == nil || int64(v.want.Size)<<20 >= v.have.Bytes {
		return false
	}
	l.draft.Fail(plan.Message{
		Code: plan.CodeVolume, Address: v.want.Address, Source: v.want.Source,
		Blocks: len(l.given.Options.Asks) > 0,
		Summary: fmt.Sprintf("%s has %d MiB and can't be made smaller, to %d MiB",
			v.want.Address, v.have.Bytes>>20, v.want.Size),
		Detail: []string{"Take the change back, or add a smaller volume and copy what is on this one."},
	})
	return true
}

// RefuseTermination refuses to terminate an instance if an edit of one of its volumes is refused.
func (l *Ledger) RefuseTermination(inst *fleet.Instance) bool {
	for _, d := range inst.Have.AttachedVolumes() {
		if v := l.entries[d.Volume.Address]; v != nil && l.refuseImpossibleEdit(v) {
			guard.ReportRefusedSibling(l.draft, inst.Have.Address, "terminated", d.Volume.Address)
			return true
		}
	}
	return false
}
