package relocate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/schedule"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// move is a move that has been applied to the future fleet, but not yet added to the draft.
type move struct {
	inst      *fleet.Instance
	kind      state.Kind
	to        int
	placement *placement.Placement
}

// migrationKind returns how an instance can leave its host, or the reason why it cannot.
func (r *relocator) migrationKind(inst *fleet.Instance) (kind state.Kind, stuck state.Reason) {
	if stuck := r.picker.MoveObstacle(inst); stuck.Code != "" {
		return "", stuck
	}
	obstacles, power := r.given.VerdictOn(inst.Have).Obstacles, observed.PowerOff
	switch {
	case inst.Domain != nil:
		power = inst.Domain.Power
	case inst.Want.State != spec.Stopped: // A missing domain is restored first, and then runs.
		power = observed.PowerRunning
	}
	switch power {
	case observed.PowerRunning, observed.PowerPaused:
		if inst.MoveAsk != nil && inst.MoveAsk.Cold {
			break
		}
		code := plan.CodeAdopted
		if inst.Have.DeviceObstacle() != nil {
			_, overruled := r.given.Overruled[inst.Address()]
			if code = plan.CodeHardware; power == observed.PowerRunning && (overruled || inst.Resize != nil) {
				break // A resize interrupts it anyway, and a tenant's device must not keep a host from being emptied.
			}
		}
		if o := obstacles.To(state.CanMoveLive); o != nil {
			way := "it moves while it is stopped, or with " + advise.Command("migrate -cold %s", inst.Address())
			way = cmp.Or(guard.Objection(inst, plan.Ask{Action: plan.AskMigrate}), way)
			return "", state.Reason{Code: code, Message: o.String() + "; " + way}
		}
		return state.Live, stuck
	case observed.PowerSaved:
		return "", state.Reason{
			Code:    plan.CodeSaved,
			Message: fmt.Sprintf("is suspended: its memory is saved on %s; resume it first", inst.Host.Name()),
		}
	}
	if o := obstacles.To(state.CanMoveCold); o != nil {
		return "", state.Reason{Code: plan.CodeAdopted, Message: o.String()}
	}
	return state.Cold, stuck
}

// obstacle returns why an instance can't leave its host whatever room there is, or the zero Reason.
func (r *relocator) obstacle(inst *fleet.Instance) state.Reason {
	if _, stuck := r.migrationKind(inst); stuck.Code != "" {
		return stuck
	}
	if pinned, reason := isPinnedToItsHost(inst); pinned || !r.isTiedToGroup(inst) {
		return reason
	}
	return r.tiedReason(inst)
}

func isPinnedToItsHost(inst *fleet.Instance) (bool, state.Reason) {
	if inst.Want.Host == "" || inst.Want.Host != inst.Have.Host {
		return false, state.Reason{}
	}
	return true, state.Reason{
		Code: plan.CodePinned, Message: fmt.Sprintf("pinned to %s%s", inst.Want.Host, draft.At(inst.Want.Source)),
	}
}

// failedHosts returns the hosts to which earlier migrations of an instance failed. A requested migration tries them
// again, because the user may have fixed the cause.
func (r *relocator) failedHosts(inst *fleet.Instance) []spec.Address {
	if inst.MoveAsk != nil {
		return nil
	}
	return r.forgiveReplica(inst, r.given.Failures(inst.Address(), state.Migrate).Tried)
}

// tryMove moves an instance to another host in the future fleet. If there is none, it leaves the fleet unchanged and
// returns the reason.
func (r *relocator) tryMove(inst *fleet.Instance) (*move, *plan.Unplaced) {
	if stuck := r.obstacle(inst); stuck.Code != "" {
		return nil, &plan.Unplaced{Address: inst.Address(), Source: inst.Source(), Reason: stuck}
	}
	kind, _ := r.migrationKind(inst)
	q := r.picker.MoveRequest(inst)
	q.Tried = append(q.Tried, r.failedHosts(inst)...)
	r.beginMove(inst)
	m := &move{inst: inst, kind: kind, to: r.picker.Choose(q)}
	if m.to < 0 || m.to == inst.Host.Ordinal {
		p := r.withRefusal(r.abortMove(inst, q), q)
		return nil, &plan.Unplaced{Address: inst.Address(), Source: inst.Source(), Placement: p,
			Reason: state.Reason{Code: plan.CodeNoValidHost, Message: schedule.Summarize(p)}}
	}
	m.placement = r.picker.ExplainChoice(q, m.to)
	r.future.Put(m.to, r.occupant(inst))
	return m, nil
}

// withRefusal names a host that has refused this very guest as the nearest miss, because its reason has the remedy. A
// placement has no nearest miss of its own if the guest's present host would take it.
func (r *relocator) withRefusal(p *placement.Placement, q *placement.Request) *placement.Placement {
	if p.Nearest != nil || len(q.Barred) == 0 {
		return p
	}
	host, with := slices.Min(slices.Collect(maps.Keys(q.Barred))), *p
	with.Nearest = &placement.Nearest{
		Host: host, Name: r.given.HostName(host), Filter: "compatibility", Message: "the host " + q.Barred[host],
	}
	return &with
}

// occupant returns the resources that an instance frees on its host if it migrates. Volumes on a dead host stay there.
func (r *relocator) occupant(inst *fleet.Instance) placement.Occupant {
	o := r.given.Occupant(inst.Have)
	o.Demand, o.Data, o.Replica = schedule.Demand(inst), r.picker.Data(inst.Have), r.replicaOf(inst)
	if carried := r.picker.Carried(inst); len(carried) > 0 {
		o.Luggage = &placement.CarriedVolumes{Volumes: carried}
	}
	return o
}

// beginMove takes an instance off its host in the future fleet, so that another can be chosen.
func (r *relocator) beginMove(inst *fleet.Instance) {
	if r.rejectedAt != r.future.Version() {
		r.rejected = placement.Rejected{}
	}
	r.future.Remove(inst.Host.Ordinal, r.occupant(inst))
}

// abortMove undoes beginMove, and explains why no other host takes the instance.
func (r *relocator) abortMove(inst *fleet.Instance, q *placement.Request) *placement.Placement {
	p := r.picker.ExplainRejection(&r.rejected, q)
	r.future.Put(inst.Host.Ordinal, r.occupant(inst))
	if p.Host == "" { // Otherwise its own host would take it, which does not carry over to other instances.
		r.rejectedAt = r.future.Version()
	}
	return p
}

// undoMoves reverses moves in the future fleet, the last one first.
func (r *relocator) undoMoves(found []*move) {
	for i := len(found) - 1; i >= 0; i-- {
		m := found[i]
		o := r.occupant(m.inst)
		r.future.Remove(m.to, o)
		r.future.Put(m.inst.Host.Ordinal, o)
	}
}

// planMove adds the job and the line of a move.
func (r *relocator) planMove(m *move, reason state.Reason) {
	from, to := m.inst.Host, r.hosts.All[m.to]
	action := plan.ActMigrateLive
	switch m.kind {
	case state.Cold:
		action = plan.ActMigrateCold
	case state.Evacuate:
		action = plan.ActEvacuate
	case state.RebuildElsewhere:
		action = plan.ActRebuildElsewhere
	}
	j := &draft.Job{
		Op: state.Operation{Action: state.Migrate, Instance: m.inst.Address(), From: from.Address(), To: to.Address(),
			Kind: m.kind, Reason: reason, Size: m.inst.Have.Size, Keep: r.sourceRetention(m),
			KeepsSource: r.keepsSource(m.inst, m.kind), OntoReplica: r.isOntoReplica(m)},
		From: from.Ordinal, To: m.to, Occupant: r.occupant(m.inst),
	}
	j.Op.Named = m.inst.MoveAsk != nil && m.inst.MoveAsk.Host != "" || m.inst.EvacuateTo != ""
	var losses []string
	if untied := fleet.Untied(m.inst.Have, m.inst.Want); untied != m.inst.Have && m.kind.FromDead() {
		j.Op.Setup = new(untied.Setup.OrNone())
		losses = []string{"without what its block no longer takes from " + from.Name()}
	}
	if !j.Op.OntoReplica { // Its source gets all room back.
		j.Occupant.Replica = nil
		r.explainFullCopy(m)
	}
	if r.movesWithGroup(m.inst) && !m.kind.FromDead() {
		r.joinGroupMove(r.groupOf[m.inst], j)
	}
	interrupts := m.kind == state.Cold && m.inst.Domain != nil && m.inst.Domain.Power.Active()
	if interrupts {
		j.Op.Block = r.given.State.UpdateScope(m.inst.Want)
	}
	if j.Op.Keep > 0 || m.inst.Have.Found != nil && !m.inst.Have.Pool.Shared && !m.kind.FromDead() && !j.Op.OntoReplica {
		r.future.Discard(j.From, j.Occupant.Pool, j.Occupant.TrashMiB)
	}
	j.HoldSource(r.given, r.future)
	if r.draft.Claims[to] != nil {
		j.After = append(j.After, r.draft.Claims[to])
	}
	r.draft.Add(j, &plan.Change{
		Address: m.inst.Address(), Name: m.inst.Address().Short(), Action: action, From: from.Address(),
		To:   to.Address(),
		Kind: m.kind, Reason: reason, Interrupts: interrupts && !mutant.HideInterruption,
		Details:   slices.Concat([]string{r.describeMove(m)}, r.describeAutostart(m), r.describeSource(m), losses),
		Placement: m.placement,
	})
	r.draft.Track(m.inst.Address(), j)
}

// describeAutostart tells what becomes of an adopted guest's autostart, if it has that.
func (r *relocator) describeAutostart(m *move) []string {
	found := m.inst.Have.Found
	if found == nil || m.inst.Want.Autostart || !found.Autostart && (m.inst.Domain == nil || !m.inst.Domain.Autostart) {
		return nil
	}
	return []string{
		"libvirt's autostart is off from then on: a server or the next apply starts it after its host reboots",
	}
}

// keepsSource reports whether a move waits to be confirmed. Only one that a user has asked for does, and not that of
// a group, whose members can't go back one by one.
func (r *relocator) keepsSource(inst *fleet.Instance, kind state.Kind) bool {
	return kind == state.Cold && inst.MoveAsk != nil && inst.Want.KeepsOld() &&
		inst.Have.Found == nil && (inst.Have.Kept == nil || inst.Have.KeptSource() != nil) && !r.movesWithGroup(inst)
}

// describeSource tells which wait for a confirmation a move ends, and which it begins.
func (r *relocator) describeSource(m *move) (details []string) {
	if source := m.inst.Have.KeptSource(); source != nil {
		details = append(details, "that confirms its migration from "+r.given.HostName(source.Host))
	}
	if r.keepsSource(m.inst, m.kind) {
		details = append(details, "it can be reverted until it is confirmed, at most for "+
			phrase.Duration(m.inst.Want.Resize.Window))
	}
	return details
}

// sourceRetention returns how long the files that a move leaves behind are kept.
func (r *relocator) sourceRetention(m *move) time.Duration {
	if r.keepsSource(m.inst, m.kind) || r.isOntoReplica(m) {
		return 0
	}
	if want := m.inst.Want; m.kind == state.Cold && !m.inst.Have.Pool.Shared && want != nil && want.KeepsOld() {
		return want.Resize.Window
	}
	return 0
}

func (r *relocator) describeMove(m *move) string {
	detail := "live"
	switch {
	case m.kind.FromDead():
		return r.describeEvacuation(m)
	case m.kind == state.Cold && m.inst.Domain != nil && m.inst.Domain.Power.Active():
		detail = "cold, it is shut down for that"
	case m.kind == state.Cold:
		detail = "cold, already off"
	}
	switch keep := r.sourceRetention(m); {
	case r.isOntoReplica(m):
		detail += ", onto its replica"
	case !m.inst.Have.HasLocalData():
		detail += ", shared disk"
	case m.inst.Have.Found != nil:
		detail += ", local disks are copied, and kept here for " +
			phrase.Duration(max(keep, m.inst.Have.TrashRetention))
	case keep > 0:
		detail += ", local disk is copied, and kept here for " + phrase.Duration(keep)
	default:
		detail += ", local disk is copied"
	}
	for _, v := range r.picker.Carried(m.inst) {
		detail += fmt.Sprintf(", %s travels with it", v.Address)
	}
	if have := m.inst.Have; have.LeavesNova(m.kind) {
		detail += ", its domain becomes " + state.DomainName(have.UUID, have.Name)
		if pool := r.given.State.PoolAfter(have, m.kind); pool != have.Pool {
			detail += " with its disks in " + pool.Dir()
		}
	}
	if m.kind == state.Live && r.isPausedForCopy(m) {
		detail += ", paused while its memory is copied"
	}
	return detail
}
