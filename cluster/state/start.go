package state

import (
	"crypto/sha256"
	"encoding/base32"
	"fmt"
	"slices"
	"strings"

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
	if op.Phase == Pending && op.Action == Barrier {
		return t.passBarrier(*op)
	}
	if op.Phase == Pending {
		op = t.withCurrentHome(t.withCurrentHost(t.withCurrentSize(t.withCurrentSource(op))))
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
	if r := t.checkStart(op); r != nil {
		return r
	}
	next.Phase, next.Started, next.Attempt = Running, t.Time, op.Attempt+1
	next.Cargo, next.Wanted, next.Token = t.reservationsOf(op), t.wantedBy(op), t.tokenFor(op)
	t.beginReplicaUse(&next)
	passed, _ := t.StopPassedBy(op)
	switch op.Action {
	case Migrate:
		t.beginEvacuation(op)
	case MoveDisks:
		t.beginDiskMove(&next)
	case Resize:
		t.beginResize(&next)
	case Rescue, Unrescue:
		t.beginRescue(&next)
	case Revert:
		t.beginRevert(&next)
	case Create, CopyShelvedImages:
		t.chooseImages(op)
	}
	t.setOperation(&next)
	if op.Action.Redefines() || op.Snapshot != nil && op.Snapshot.Overlaid != "" {
		t.raiseGeneration(op.Instance)
	}
	if op.Brings() {
		t.beginCreate(&next)
	}
	t.passStop(op, passed)
	switch op.Action {
	case Terminate:
		t.setPhase(op.Instance, Terminating)
	case Redefine:
		t.beginSecurity(op)
	case CreateVolume, GrowVolume, Attach, Detach:
		t.beginVolumeOperation(&next)
	}
	return nil
}

// withCurrentSize returns a pending migration with the vCPUs and memory that its guest has now. The guest may have
// shrunk since the approval, in order to fit.
func (t *transition) withCurrentSize(op *Operation) *Operation {
	if op.Action != Migrate || op.Reverts || op.resizesEvacuee() || t.Level < levelDrift {
		return op
	}
	if in, ok := t.Instances.Get(string(op.Instance)); ok {
		op = new(*op)
		op.Size = op.Size.WithComputeOf(in.Size)
	}
	return op
}

// tokenFor returns the Token of an operation that starts now. After the restore of an archive, a new instance may get
// the UUID of one that was deleted since, and other hosts may still map the names of its logical volumes to the old
// extents. The token comes from the time, because every counter goes back with the archive.
func (t *transition) tokenFor(op *Operation) string {
	if op.Action != Create || op.Kind != "" || op.Build.Pool.Traits().Thin || t.Level < levelFailover {
		return ""
	}
	sum := sha256.Sum256(fmt.Append(nil, t.Time.UnixNano()))
	return strings.ToLower(base32.StdEncoding.EncodeToString(sum[:]))[:10]
}

// beginCreate adds the new instance to the record, on its target host and in phase Building.
func (t *transition) beginCreate(op *Operation) {
	in := *op.Build
	in.Phase, in.Host, in.Size, in.Assignment = Building, op.To, op.Size, op.Assignment
	in.RecordedStop = t.stopAfterCreate(op)
	t.setInstance(&in)
	t.recordIncarnation(&in)
	t.recordAttachedVolumes(&in)
}

// OverLimit returns the refusal that starting op would get because a concurrency limit is reached, or nil.
func (st State) OverLimit(op *Operation) *Refusal {
	t := transition{State: st}
	if refused := t.checkStart(op); refused != nil && refused.Code == LimitReached {
		return refused
	}
	return nil
}

// checkStart refuses an operation that cannot start now. The order of the checks matters, because the code of the first
// refusal decides whether the operation waits or fails.
func (t *transition) checkStart(op *Operation) *Refusal {
	for _, check := range []func(*Operation) *Refusal{
		t.checkDependencies,
		t.checkSubject,
		t.checkNotStopped,
		t.checkStoppedDisks,
		t.checkSourceFenced,
		t.checkResizeState,
		t.checkReplacedRoot,
		t.checkReplica,
		t.checkTarget,
		t.checkResizeCapacity,
		t.checkRescue,
		t.checkSnapshotMove,
		t.checkStoring,
		t.checkBackupLimit,
		t.checkBackupJob,
		t.checkPrecacheLimit,
		t.checkUpdateLimit,
	} {
		if refused := check(op); refused != nil {
			return refused
		}
	}
	return nil
}

// checkDependencies checks that an operation's dependencies are done and that its subject is not busy.
func (t *transition) checkDependencies(op *Operation) *Refusal {
	for _, id := range op.After {
		if before, ok := t.Operations.Get(id); ok && before.Phase != Done && !before.IsStored() {
			return refuse(NotReady, "%s waits for %s, which is %s", op.ID, id, before.Phase)
		}
	}
	if other := t.Busy(op.Subject()); other != nil && op.Action != CheckReady {
		return refuse(NotReady, "%s waits: %s of %s is %s", op.ID, other.Action, op.Subject(), other.Phase)
	}
	return nil
}

// checkSubject checks that an operation's instance and volume are in the state that it expects.
func (t *transition) checkSubject(op *Operation) *Refusal {
	if refused := t.checkInstance(op); refused != nil || op.Volume == nil || op.CopiesBase() {
		return refused
	}
	return t.checkVolume(op)
}

func (t *transition) checkInstance(op *Operation) *Refusal {
	if op.Instance == "" {
		return nil
	}
	if op.Action == CopyShelvedImages {
		return t.checkImageCopy(op)
	}
	in, exists := t.Instances.Get(string(op.Instance))
	if op.Brings() {
		if exists {
			return refuse(WrongPhase, "%s is in the record already, %s on %s", op.Instance, in.Phase, in.Host)
		}
		if r := t.checkCreateSource(op); r != nil {
			return r
		}
		return t.checkAddressesFree(op)
	}
	switch {
	case !exists:
		return refuse(WrongPhase, "%s is not in the record", op.Instance)
	case in.Phase == Frozen:
		return refuse(WrongPhase, "%s is frozen: %s", op.Instance, in.Why)
	case op.From != "" && op.From != in.Host:
		return refuse(WrongPhase, "%s is on %s, not on %s", op.Instance, in.Host, op.From)
	case op.Action == Rewire:
		return t.checkAddressesFree(op)
	}
	return nil
}

// checkCreateSource checks that the disks to undelete or unshelve are still available.
func (t *transition) checkCreateSource(op *Operation) (refused *Refusal) {
	switch op.Kind {
	case Undelete:
		_, refused = t.findRestorableTrash(op.Build.UUID)
	case Unshelve:
		_, refused = t.findShelved(op)
	case Restore:
		refused = t.checkRevival(op, op.Build.UUID)
	}
	return refused
}

// checkSourceFenced refuses an evacuation from a host that is no longer fenced.
func (t *transition) checkSourceFenced(op *Operation) *Refusal {
	if !op.Kind.FromDead() {
		return nil
	}
	if t.HostMode(op.From) != spec.ModeFenced {
		return refuse(WrongPhase, "%s is no longer fenced: %s is not evacuated", op.From, op.Instance)
	}
	return nil
}

func (t *transition) checkAddressesFree(op *Operation) *Refusal {
	if a, taken := t.findTakenAddress(op, func(a spec.Address) bool { return !t.hasInstance(a) }); taken {
		return refuse(NotReady, "%s still has %s of %s", a.owner, a.ip, a.network)
	}
	return nil
}

// checkTarget checks the target host of a create or migration.
func (t *transition) checkTarget(op *Operation) *Refusal {
	switch op.Action {
	case Create:
		if refused := t.checkInitialVolumes(op, op.To); refused != nil {
			return refused
		}
		return t.checkPlacement(op, op.To)
	case Migrate:
		if refused := t.checkPlacement(op, op.To); refused != nil {
			return refused
		}
		return t.checkMigrationLimits(op, op.To)
	case MoveDisks:
		return t.checkReservations(op, t.diskMoveHost(op))
	case PlaceReplica:
		return t.checkReplicaPlace(op)
	}
	return nil
}

// checkPlacement checks that the host to is usable, has capacity and satisfies the instance's server group.
func (t *transition) checkPlacement(op *Operation, to spec.Address) *Refusal {
	if op.Reverts {
		return t.CheckRevert(op)
	}
	if r := t.checkUsable(to); r != nil {
		return r
	}
	h, _ := t.Hosts.Get(string(to))
	limits := Limits(t.Desired, to, &h.Inventory)
	if s := limits.Fits(op.Size, h.Used.Plus(h.Inventory.Foreign)); s != nil && t.isFilterEnabled(s.Filter) {
		return refuse(NoCapacity, "%s: %s", to, s.Error())
	}
	if r := t.checkHardware(op, h); r != nil {
		return r
	}
	if r := t.checkDiskSpace(op, to, limits); r != nil {
		return r
	}
	if r := t.checkReservations(op, to); r != nil {
		return r
	}
	if h.Used.IOOps >= limits.MaxIOOps && t.countCompeting(op, to, h.Used.IOOps) >= limits.MaxIOOps {
		return refuse(LimitReached, "%s has %d builds and migrations under way", to, h.Used.IOOps)
	}
	return t.checkGroupPolicy(op, to)
}

// checkUsable checks that the host to takes anything new.
func (t *transition) checkUsable(to spec.Address) *Refusal {
	wanted := t.Desired.host(to)
	if wanted == nil {
		return refuse(NoCapacity, "%s is not in the spec", to)
	}
	if mode := t.ModeOf(wanted); mode != spec.ModeActive {
		return refuse(NoCapacity, "%s is in mode %s", to, mode)
	}
	if t.Roll.StageOf(wanted).IsOutOfService() {
		return refuse(NoCapacity, "%s is being serviced by a roll", to)
	}
	if stage := t.FencingOf(wanted).Stage; stage != HostUp {
		return refuse(NoCapacity, "%s is in the fencing stage %s", to, stage)
	}
	if t.Disabled(to) != nil {
		return refuse(NoCapacity, "%s is disabled through the API", to)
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
	return nil
}

// countCompeting returns how many of all the builds and migrations on a host count against op. An evacuation copies
// nothing, and must not wait for restores that take hours. Nor must a restore wait for less important evacuations.
func (t *transition) countCompeting(op *Operation, to spec.Address, all int) int {
	if !op.Kind.FromDead() || t.Level < levelTeams {
		return all
	}
	evacuations := 0
	for _, other := range t.Running() {
		if other.Kind == Evacuate && other.To == to {
			evacuations++
		}
	}
	if op.Kind == Evacuate {
		return evacuations
	}
	return all - evacuations
}

// checkDiskSpace checks that the disks fit the target pool. In a shared pool, a migration or a retried create needs no
// additional space.
func (t *transition) checkDiskSpace(op *Operation, to spec.Address, limits Effective) *Refusal {
	pool := op.Pool
	if op.Build != nil {
		pool = op.Build.Pool
	}
	if pool.Shared && (op.Action == Migrate || op.Phase != Pending) {
		return nil
	}
	h, _ := t.Hosts.Get(string(to))
	room := t.adjustRoom(op, RoomOf(t.Desired, to, &h.Inventory, pool))
	if s := limits.FitsPool(op.Size, pool, room, t.PoolUsed(to, pool)); s != nil {
		return refuse(NoCapacity, "%s: %s", to, s.Error())
	}
	return nil
}

// isFilterEnabled reports whether a capacity filter applies. Those for memory, disk and cores always do. num_instances
// depends on the scheduler block, because Nova's classic preset lacks it.
func (t *transition) isFilterEnabled(filter string) bool {
	if filter != "num_instances" {
		return true
	}
	s := t.Desired.Spec.Scheduler
	if s.Filters != nil {
		return slices.Contains(s.Filters, filter)
	}
	return s.Preset != "nova"
}

// checkGroupPolicy checks the hard policies of server groups, counting running migrations too.
func (t *transition) checkGroupPolicy(op *Operation, to spec.Address) *Refusal {
	instance := op.Instance
	group := t.Desired.Group(instance)
	if group == nil || op.Overrules {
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
			return t.checkGroupMove(op, group)
		}
		if host, other := t.findMemberOffHost(group, op, to); host != "" {
			return refuse(GroupPolicy, "%s: %s of %s is on %s, not on %s", instance, other, group.Address, host, to)
		}
	}
	return nil
}

// findMemberOffHost finds an instance of an affinity group that is not on the host to, or is leaving it. Instances on
// the dead host that op evacuates are ignored.
func (t *transition) findMemberOffHost(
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

// checkMigrationLimits limits the running migrations at either end and in total. An evacuation copies nothing, so like
// a create it counts only against the host's MaxIOOps.
func (t *transition) checkMigrationLimits(op *Operation, to spec.Address) *Refusal {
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
