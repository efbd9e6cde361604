package planner

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/spec"
)

// lookAtWork takes up the operations that were approved and aren't finished. They are decided: their
// instances get no second operation. Pending ones that became wrong are withdrawn, and what they were
// about is decided again.
//
// Backups that are left to who keeps the fleet aren't looked at: what else is wanted of their instances is decided, and
// the record lets it begin after them.
func (c *computation) lookAtWork() {
	var open []*state.Operation
	for _, op := range c.st.Operations.All() {
		switch {
		case op.Phase.Final():
		case op.MakesBackup() && c.leaves(ReasonBackup):
			c.copying[op.Instance] = true
		default:
			open = append(open, op)
		}
	}
	slices.SortFunc(open, func(a, b *state.Operation) int { return state.CompareIDs(a.ID, b.ID) })
	withdrawn := c.withdraw(open)
	byID := map[string]*job{}
	for _, op := range open {
		if withdrawn[op.ID] {
			c.plan.Cancel = append(c.plan.Cancel, op.ID)
			continue
		}
		j := c.resume(op)
		byID[op.ID] = j
		for _, id := range op.After {
			if before := byID[id]; before != nil {
				j.after = append(j.after, before)
			}
		}
	}
}

// withdraw returns the pending operations that became wrong or infeasible, and those that wait for
// them. Withdrawing one may leave no room for another, so it looks again until nothing changes.
func (c *computation) withdraw(open []*state.Operation) map[string]bool {
	wrong := map[string]bool{}
	for _, op := range open {
		wrong[op.ID] = op.Phase == state.Pending && c.wrong(op)
	}
	for changed := true; changed; {
		changed = false
		for _, op := range open {
			waits := func(id string) bool { return wrong[id] || c.neverDone(id) }
			if op.Phase == state.Pending && !wrong[op.ID] &&
				(slices.ContainsFunc(op.After, waits) || c.unitBroken(op, open, wrong)) {
				wrong[op.ID], changed = true, true
			}
		}
		if !changed {
			changed = c.infeasible(open, wrong)
		}
	}
	return wrong
}

// infeasible marks the pending arrivals that no longer fit once everything that is left has departed, and
// reports whether there were any.
func (c *computation) infeasible(open []*state.Operation, wrong map[string]bool) bool {
	var f *placement.Fleet
	var arrivals []*job
	for _, op := range open {
		if wrong[op.ID] {
			continue
		}
		if f == nil {
			f = c.newFleet()
		}
		j := &job{op: *op, from: c.ordinal(op.From), to: c.ordinal(op.To)}
		c.occupy(j)
		leaves := op.Action == state.Migrate || j.vacates()
		_, recorded := c.st.Instances.Get(string(op.Instance))
		switch {
		case !recorded || !leaves || j.from < 0:
		case j.vacates():
			f.Terminate(j.from, j.occupant)
		default:
			f.Remove(j.from, j.occupant)
		}
		if op.Phase == state.Pending && j.to >= 0 && (op.Action == state.Migrate || op.Action == state.Create) {
			arrivals = append(arrivals, j)
		}
	}
	found := false
	for _, op := range open {
		if op.Action == state.Resize && op.Phase == state.Pending && !wrong[op.ID] && !c.grown(f, op) {
			wrong[op.ID], found = true, true
		}
	}
	for _, j := range arrivals {
		if !c.fits(f, j.to, j) {
			wrong[j.op.ID], found = true, true
			continue
		}
		f.Put(j.to, j.occupant)
	}
	return found
}

// neverDone: what waits for that operation would wait for ever.
func (c *computation) neverDone(id string) bool {
	op, ok := c.st.Operations.Get(id)
	return ok && op.Phase.Final() && op.Phase != state.Done
}

// wrong reports whether a pending operation no longer serves what is wanted, or can't be carried out.
func (c *computation) wrong(op *state.Operation) bool {
	if op.Action == state.ClaimHost || op.Action == state.Unclaim {
		h := c.hostAt[op.Subject()]
		return h == nil || (op.Action == state.ClaimHost) != (h.spec != nil)
	}
	if op.Volume != nil {
		return c.wrongVolume(op)
	}
	if op.Action == state.CacheImage {
		return c.staleCache(op)
	}
	if have, ok := c.st.Instances.Get(string(op.Instance)); ok && !have.KeptAllows(op) {
		return true
	}
	want := c.index.Instances[op.Instance]
	if want != nil && want.Locked != "" && disturbs(op) && !recovers(op) {
		return true // it was locked since
	}
	switch op.Action {
	case state.Create:
		return want == nil || c.unfit(op.To, want) || op.Kind == state.Unshelve && want.State == spec.Shelved
	case state.Migrate:
		return c.wrongMove(op, want)
	case state.Terminate, state.Forget:
		return want != nil
	case state.Resize:
		return c.staleResize(op, want)
	case state.TakeSnapshot:
		if op.MakesBackup() {
			return want == nil || want.Backup == nil
		}
		return !op.Snapshot.Asked && c.index.Images[op.Snapshot.Address] == nil
	case state.Rebuild:
		return want == nil || op.Build == nil || len(c.imageChange(&record{have: op.Build, want: want})) > 0
	case state.Rescue:
		return want == nil || want.State != spec.Rescued ||
			want.RescueImage != "" && want.RescueImage != op.Build.Rescue
	case state.Unrescue:
		return want == nil || want.State != spec.Running && want.State != ""
	case state.StartUp, state.Resume:
		return want == nil || want.State != spec.Running && want.State != "" && want.State != spec.Rescued
	case state.Reboot:
		return want == nil || want.State != spec.Running && want.State != ""
	case state.Stop:
		return want == nil || want.State != spec.Stopped
	case state.Shelve:
		return want == nil || want.State != spec.Shelved
	case state.Pause:
		return want == nil || want.State != spec.Paused
	case state.Suspend:
		return want == nil || want.State != spec.Suspended
	}
	return want == nil
}

// wrongMove reports whether a pending migration lost its reason, or its target takes the instance no more.
func (c *computation) wrongMove(op *state.Operation, want *spec.Instance) bool {
	switch {
	case want == nil:
		return true
	case op.Kind.FromDead() && !c.fenced(op.From): // the host isn't said to be off any more
		return true
	case op.Unit != "" && op.Unit != want.Group: // it left the group that goes as a whole
		return true
	case op.Reason.Code == ReasonHostDrain && !c.draining(op.From):
		return true
	case op.Reason.Code == ReasonHop: // a third host on the way needn't be one where it is wanted
		return false
	}
	return c.unfit(op.To, want)
}

// unfit: the host takes nothing now, or isn't where the instance is wanted now.
func (c *computation) unfit(to spec.Address, want *spec.Instance) bool {
	h := c.hostAt[to]
	if h == nil || h.spec == nil || h.refusal != "" || want.Host != "" && want.Host != to {
		return true
	}
	zone := c.index.Zones[want.Zone]
	return zone != nil && zone.Name != h.zone
}

func (c *computation) fenced(from spec.Address) bool {
	h := c.hostAt[from]
	return h != nil && h.mode() == spec.ModeFenced
}

func (c *computation) draining(from spec.Address) bool {
	h := c.hostAt[from]
	return h != nil && h.mode() == spec.ModeDrain
}

// resume takes up one operation: its line of the plan, and its part in the fleet as it will be.
func (c *computation) resume(op *state.Operation) *job {
	j := &job{op: *op, existing: true, from: c.ordinal(op.From), to: c.ordinal(op.To)}
	address := op.Subject()
	if op.Action == state.CacheImage {
		address = op.Image
	}
	change := &Change{
		Address: address, Name: address.Short(), Action: ActContinue, From: op.From, To: op.To, Kind: op.Kind,
		Reason: state.Reason{
			Code: ReasonApproved, Message: fmt.Sprintf("%s, %s: %s", op.Action, op.Phase, op.Reason.Message),
		},
		Operations: []string{op.ID},
	}
	if h := c.hostAt[address]; h != nil {
		change.Name = h.name()
		h.claim = j
	}
	j.change = change
	c.changes = append(c.changes, change)
	c.jobs = append(c.jobs, j)
	c.work[address] = append(c.work[address], j)
	c.foresee(j, address)
	if op.Instance != "" && op.Action != state.Migrate && !j.vacates() { // it stays, and makes no room
		j.from = -1
	}
	return j
}

// interrupting says which of the operations that are taken up will interrupt a guest: who lets them go on should know
// it.
func (c *computation) interrupting() {
	for _, j := range c.jobs {
		in, ok := c.st.Instances.Get(string(j.op.Instance))
		if !j.existing || j.op.Phase != state.Pending || !ok || !disturbs(&j.op) {
			continue
		}
		j.change.Interrupts = slices.ContainsFunc(c.sightings[in.UUID], func(s sighting) bool {
			return s.host.address() == in.Host && s.domain.Power == PowerRunning
		})
	}
}

// disturbs reports whether a running guest notices an operation.
func disturbs(op *state.Operation) bool {
	return interrupts(op.Action) || op.Action == state.Resize && op.Kind != state.Hot ||
		op.Action == state.Migrate && op.Kind == state.Cold
}

// recovers reports whether an operation is one that a lock doesn't keep back.
func recovers(op *state.Operation) bool {
	return op.Reason.Code == ReasonHostDrain || op.Reason.Code == ReasonHop || op.Reason.Code == ReasonWindow ||
		strings.HasPrefix(op.Reason.Code, foundPrefix)
}

// foresee changes the fleet to what it will be when the operation is done.
func (c *computation) foresee(j *job, address spec.Address) {
	_, recorded := c.st.Instances.Get(string(j.op.Instance))
	if !c.occupy(j) {
		return
	}
	pending := j.op.Phase == state.Pending
	switch j.op.Action {
	case state.Create:
		if pending && !recorded && j.to >= 0 {
			c.fleet.Put(j.to, j.occupant)
		}
	case state.Migrate:
		if pending && j.to >= 0 {
			c.fleet.Put(j.to, j.occupant)
		}
		if j.from >= 0 {
			c.fleet.Remove(j.from, j.occupant)
		}
	case state.Resize:
		if pending {
			c.grown(c.fleet, &j.op)
		}
	case state.Rescue:
		if pending && j.from >= 0 {
			c.fleet.Hold(j.from, j.occupant.Pool, j.op.Size.RescueMiB)
		}
	case state.Terminate:
		if j.from >= 0 && recorded {
			c.fleet.Terminate(j.from, j.occupant)
			c.gone[address] = j
		}
	case state.Shelve:
		if j.from >= 0 && recorded {
			c.fleet.Terminate(j.from, j.occupant)
		}
	}
}

// occupy fills in what a job's instance takes of a host, and reports whether that is known.
func (c *computation) occupy(j *job) bool {
	if in, recorded := c.st.Instances.Get(string(j.op.Instance)); recorded {
		j.occupant = c.occupant(in)
		return true
	}
	if j.op.Build != nil {
		j.occupant = c.occupant(j.op.Build)
	}
	return j.op.Build != nil
}

func (c *computation) ordinal(a spec.Address) int {
	if h := c.hostAt[a]; h != nil {
		return h.ordinal
	}
	return -1
}
