package state

import (
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// start lets a pending operation begin, if it may now, or hands a running one over to a later epoch.
func (t *transition) start(c *Start) *Refusal {
	if c.Epoch != t.entry.Term {
		return refuse(WrongEpoch, "%s: epoch %d claims in term %d", c.Operation, c.Epoch, t.entry.Term)
	}
	op, ok := t.Operations.Get(c.Operation)
	if !ok {
		return refuse(Unknown, "there is no operation %s", c.Operation)
	}
	next := *op
	next.Epoch = c.Epoch
	switch op.Phase {
	case Running, Revoking:
		if c.Epoch <= op.Epoch {
			return refuse(WrongEpoch, "%s is %s under epoch %d", op.ID, op.Phase, op.Epoch)
		}
		t.setOperation(&next)
		return nil
	case Pending:
	default:
		return refuse(WrongPhase, "%s is %s", op.ID, op.Phase)
	}
	if r := t.mayStart(op); r != nil {
		return r
	}
	next.Phase, next.Started, next.Attempt = Running, t.Time, op.Attempt+1
	switch op.Action {
	case Resize:
		t.beginResize(&next)
	case Rescue, Unrescue:
		t.beginRescue(&next)
	case Revert:
		t.beginRevert(&next)
	}
	t.setOperation(&next)
	if op.Action.Redefines() {
		t.nextGeneration(op.Instance)
	}
	switch op.Action {
	case Create:
		t.begin(&next)
	case Terminate:
		t.setPhase(op.Instance, Terminating)
	case Redefine:
		t.beginSecurity(op)
	case CreateVolume, GrowVolume, Attach, Detach:
		t.beginVolume(&next)
	}
	return nil
}

// nextGeneration raises the recorded generation before a definition is stamped with it: a crash in between leaves the
// record ahead of the host, never behind.
func (t *transition) nextGeneration(address spec.Address) {
	if old, ok := t.Instances.Get(string(address)); ok {
		in := *old
		in.Generation++
		t.setInstance(&in)
	}
}

// begin puts the record of an instance being created where it will be.
func (t *transition) begin(op *Operation) {
	in := *op.Build
	in.Phase, in.Host, in.Size = Building, op.To, op.Size
	t.setInstance(&in)
	t.beginLife(&in)
	t.followVolumes(&in)
}

// OverLimit returns the refusal that a start of a pending operation would get because too much else is under way, or
// nil.
func (st State) OverLimit(op *Operation) *Refusal {
	t := transition{State: st}
	if refused := t.mayStart(op); refused != nil && refused.Code == LimitReached {
		return refused
	}
	return nil
}

// mayStart refuses an operation that can't begin now. Whether it waits or fails depends on the code of the first
// refusal: mind the order.
func (t *transition) mayStart(op *Operation) *Refusal {
	for _, check := range []func(*Operation) *Refusal{
		t.isNext,
		t.inPlace,
		t.isOff,
		t.keptAllows,
		t.diskIsKept,
		t.targetAllows,
		t.roomToGrow,
		t.rescuable,
		t.backupAllowed,
		t.cacheAllowed,
		t.updateLimit,
	} {
		if refused := check(op); refused != nil {
			return refused
		}
	}
	return nil
}

// isNext checks that what comes before an operation is done, and that nothing else is under way with its subject.
func (t *transition) isNext(op *Operation) *Refusal {
	for _, id := range op.After {
		if before, ok := t.Operations.Get(id); ok && before.Phase != Done {
			return refuse(NotReady, "%s waits for %s, which is %s", op.ID, id, before.Phase)
		}
	}
	if other := t.Busy(op.Subject()); other != nil {
		return refuse(NotReady, "%s waits: %s of %s is %s", op.ID, other.Action, op.Subject(), other.Phase)
	}
	return nil
}

// inPlace checks that the instance and the volume of an operation are as that believes them to be.
func (t *transition) inPlace(op *Operation) *Refusal {
	if refused := t.instanceInPlace(op); refused != nil || op.Volume == nil {
		return refused
	}
	return t.volumeInPlace(op)
}

func (t *transition) instanceInPlace(op *Operation) *Refusal {
	if op.Instance == "" {
		return nil
	}
	in, exists := t.Instances.Get(string(op.Instance))
	if op.Action == Create {
		if exists {
			return refuse(WrongPhase, "%s is in the record already, %s on %s", op.Instance, in.Phase, in.Host)
		}
		if r := t.returnable(op); r != nil {
			return r
		}
		return t.addressesFree(op)
	}
	switch {
	case !exists:
		return refuse(WrongPhase, "%s is not in the record", op.Instance)
	case in.Phase == Frozen:
		return refuse(WrongPhase, "%s is frozen: %s", op.Instance, in.Why)
	case op.From != "" && op.From != in.Host:
		return refuse(WrongPhase, "%s is on %s, not on %s", op.Instance, in.Host, op.From)
	}
	return nil
}

// returnable checks that what a create brings back is still there.
func (t *transition) returnable(op *Operation) (refused *Refusal) {
	switch op.Kind {
	case Undelete:
		_, refused = t.undeletable(op.Build.UUID)
	case Unshelve:
		_, refused = t.unshelvable(op)
	}
	return refused
}

// isOff refuses to evacuate from a host that nobody says is off any more.
func (t *transition) isOff(op *Operation) *Refusal {
	if !op.Kind.FromDead() {
		return nil
	}
	if h := t.Desired.host(op.From); h == nil || h.Mode != spec.ModeFenced {
		return refuse(WrongPhase, "%s isn't said to be off any more: %s is not evacuated", op.From, op.Instance)
	}
	return nil
}

func (t *transition) addressesFree(op *Operation) *Refusal {
	for _, nic := range op.Build.NICs {
		if nic.IP == "" {
			continue
		}
		if owner := t.addressOwner(nic, op.Instance, func(a spec.Address) bool { return !t.known(a) }); owner != "" {
			return refuse(NotReady, "%s still has %s of %s", owner, nic.IP, nic.Network)
		}
	}
	return nil
}

// targetAllows checks the host that an instance is to go to.
func (t *transition) targetAllows(op *Operation) *Refusal {
	switch op.Action {
	case Create:
		if refused := t.volumesReady(op, op.To); refused != nil {
			return refused
		}
		return t.roomFor(op, op.To)
	case Migrate:
		if refused := t.roomFor(op, op.To); refused != nil {
			return refused
		}
		return t.migrationLimits(op, op.To)
	}
	return nil
}

// roomFor checks that host to can take the instance now: usable, capacity, group.
func (t *transition) roomFor(op *Operation, to spec.Address) *Refusal {
	wanted := t.Desired.host(to)
	if wanted == nil {
		return refuse(NoCapacity, "%s is not in the spec", to)
	}
	if wanted.Mode != spec.ModeActive && wanted.Mode != "" {
		return refuse(NoCapacity, "%s is in mode %s", to, wanted.Mode)
	}
	h, ok := t.Hosts.Get(string(to))
	if !ok || h.Inventory.Version == 0 {
		return refuse(NoCapacity, "%s was never looked at", to)
	}
	if h.Inventory.Verdict != "" {
		return refuse(NoCapacity, "%s: %s", to, h.Inventory.Verdict)
	}
	if o := h.Inventory.Owner; o != "" && o != t.ClusterID {
		return refuse(NoCapacity, "%s is claimed by cluster %s", to, o)
	}
	limits := Limits(t.Desired, to, &h.Inventory)
	if s := limits.Fits(op.Size, h.Used.Plus(h.Inventory.Foreign)); s != nil && t.checked(s.Filter) {
		return refuse(NoCapacity, "%s: %s", to, s.Error())
	}
	if r := t.spaceForDisks(op, to, limits); r != nil {
		return r
	}
	if h.Used.IOOps >= limits.MaxIOOps {
		return refuse(LimitReached, "%s has %d builds and migrations under way", to, h.Used.IOOps)
	}
	return t.groupAllows(op, to)
}

// spaceForDisks checks the pool that the disks are to be in. In a shared pool neither a move nor another try of a
// create takes more than it has.
func (t *transition) spaceForDisks(op *Operation, to spec.Address, limits Effective) *Refusal {
	pool := op.Pool
	if op.Build != nil {
		pool = op.Build.Pool
	}
	if pool.Shared && (op.Action == Migrate || op.Phase != Pending) {
		return nil
	}
	h, _ := t.Hosts.Get(string(to))
	room := RoomOf(t.Desired, to, &h.Inventory, pool)
	if op.Kind == Undelete {
		room = room.Returning()
	}
	if s := limits.FitsPool(op.Size, pool, room, t.PoolUsed(to, pool)); s != nil {
		return refuse(NoCapacity, "%s: %s", to, s.Error())
	}
	return nil
}

// checked tells whether the spec's scheduler wants this resource looked at. Memory, disk and cores
// always are; the number of instances only when its filter is on, because Nova's classic preset has none.
func (t *transition) checked(filter string) bool {
	if filter != "num_instances" {
		return true
	}
	s := t.Desired.Spec.Scheduler
	if s.Filters != nil {
		return slices.Contains(s.Filters, filter)
	}
	return s.Preset != "nova"
}

// groupAllows checks the hard policies of server groups against what is on hosts or on its way.
func (t *transition) groupAllows(op *Operation, to spec.Address) *Refusal {
	instance := op.Instance
	group := t.Desired.Group(instance)
	if group == nil {
		return nil
	}
	switch group.Policy {
	case spec.AntiAffinity:
		there := 0
		for _, other := range t.Residents(to) {
			if other != instance && t.Desired.Group(other) == group {
				there++
			}
		}
		if most := max(1, group.MaxServerPerHost); there >= most {
			return refuse(GroupPolicy, "%s: %d of %s on %s, the most is %d", instance, there, group.Address, to, most)
		}
	case spec.Affinity:
		if op.Unit == group.Address && to == op.To {
			return t.unitAllows(op, group)
		}
		if host, other := t.groupElsewhere(group, op, to); host != "" {
			return refuse(GroupPolicy, "%s: %s of %s is on %s, not on %s", instance, other, group.Address, host, to)
		}
	}
	return nil
}

// groupElsewhere finds a member of an affinity group that is not on host to, or is leaving it. Those that are on the
// dead host which op evacuates run nowhere.
func (t *transition) groupElsewhere(
	group *spec.ServerGroup, op *Operation, to spec.Address,
) (host, other spec.Address) {
	for _, member := range t.Desired.members[group.Address] {
		if member == op.Instance {
			continue
		}
		if in, ok := t.Instances.Get(string(member)); ok && in.Host != to &&
			(!op.Kind.FromDead() || in.Host != op.From) {
			return in.Host, member
		}
		if op := t.Busy(member); op != nil && op.Action == Migrate && op.To != to {
			return op.To, member
		}
	}
	return "", ""
}

// migrationLimits counts what is in flight at either end, and in total. An evacuation copies nothing: like a create, it
// only counts among what a host begins at once.
func (t *transition) migrationLimits(op *Operation, to spec.Address) *Refusal {
	if op.Kind.FromDead() {
		return nil
	}
	perHost, total := t.Desired.Parallel()
	var all, from, there int
	for _, other := range t.Running() {
		if other.Action != Migrate || other.Kind.FromDead() || other.ID == op.ID {
			continue
		}
		all++
		if other.From == op.From || other.To == op.From {
			from++
		}
		if other.From == to || other.To == to {
			there++
		}
	}
	switch {
	case all >= total:
		return refuse(LimitReached, "%d migrations are under way, the most is %d", all, total)
	case from >= perHost:
		return refuse(LimitReached, "%d migrations are under way on %s, the most is %d", from, op.From, perHost)
	case there >= perHost:
		return refuse(LimitReached, "%d migrations are under way on %s, the most is %d", there, to, perHost)
	}
	return nil
}

// updateLimit counts what interrupts instances of the same block or group.
func (t *transition) updateLimit(op *Operation) *Refusal {
	if op.Block == "" {
		return nil
	}
	n := 0
	for _, other := range t.Running() {
		if other.Block == op.Block {
			n++
		}
	}
	if most := t.Desired.Interruptions(op.Block); n >= most {
		return refuse(LimitReached, "%d of %s are interrupted, the most is %d", n, op.Block, most)
	}
	return nil
}
