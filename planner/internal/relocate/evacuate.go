package relocate

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/schedule"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
)

// evacuate finds other hosts for lost instances, and reports whether it found any. None of them is running, so all
// leave their hosts first and a group is placed as if it were new.
func (r *relocator) evacuate() bool {
	for _, inst := range r.todo.lost {
		r.future.Remove(inst.Host.Ordinal, r.occupant(inst))
	}
	before := len(r.todo.lost)
	r.todo.lost = slices.DeleteFunc(r.todo.lost, r.evacuateInstance)
	for _, inst := range r.todo.lost {
		r.future.Put(inst.Host.Ordinal, r.occupant(inst))
	}
	return len(r.todo.lost) < before
}

// evacuateInstance plans to start a lost instance on another host and to restore its state there. It reports whether it
// found a host. A resize follows the move, unless only the new size or hardware finds a host.
func (r *relocator) evacuateInstance(inst *fleet.Instance) bool {
	if inst.Want.Host == inst.Have.Host {
		return false
	}
	if r.evacuateAsItIs(inst) {
		return true
	}
	recorded, resized := inst.Have, fleet.WithWantedCompute(r.given, inst)
	if resized == nil {
		return false
	}
	inst.Have = resized
	if !r.evacuateAsItIs(inst) {
		inst.Have = recorded
		return false
	}
	for _, j := range r.draft.JobsOf(inst.Address()) {
		if j.Op.Kind.FromDead() {
			j.Op.Flavor = resized.Flavor
			j.Change.Details = append(j.Change.Details, "with the vCPUs, memory and hardware of its block")
		}
	}
	return true
}

func (r *relocator) evacuateAsItIs(inst *fleet.Instance) bool {
	q := r.picker.MoveRequest(inst)
	q.Tried = r.given.Failures(inst.Address(), state.Migrate).Tried
	m := &move{inst: inst, kind: state.Evacuate, to: r.picker.Choose(q)}
	if m.to < 0 {
		return false
	}
	m.placement = r.picker.ExplainChoice(q, m.to)
	o := r.occupant(inst)
	if inst.NewPools != nil {
		o.Pool, o.Luggage = q.Pool, &placement.CarriedVolumes{Volumes: q.Volumes}
	}
	r.future.Put(m.to, o)
	r.planEvacuation(m)
	return true
}

// planEvacuation adds the jobs of a lost instance that has found a host.
func (r *relocator) planEvacuation(m *move) {
	inst := m.inst
	if inst.Have.HasLocalData() {
		m.kind = state.RebuildElsewhere
	}
	if inst.Restore == nil {
		r.planMove(m, fencedReason(inst.Host))
	} else if r.planRestore(m); len(r.given.Options.Asks) > 0 || inst.Have.Rescued() {
		return
	}
	r.updater.RestoreState(inst)
	if inst.Resize != nil {
		r.todo.resizes = append(r.todo.resizes, inst)
	}
}

// planRestore adds the job and the line of a move that takes its disks from a backup or the replica.
func (r *relocator) planRestore(m *move) {
	m.kind = state.RestoreElsewhere
	r.planMove(m, fencedReason(m.inst.Host))
	jobs := r.draft.JobsOf(m.inst.Address())
	j := jobs[len(jobs)-1]
	j.Op.Backup, j.Op.Recovery, j.Change.Action = m.inst.Restore.Job, m.inst.NewPools, plan.ActRestoreBackup
	j.Op.Doubt = m.inst.Restore.Doubt
	j.Change.Details = append(slices.Clip(m.inst.Restore.Details), j.Change.Details...)
	r.draft.ReplacedDisks += m.inst.Restore.Disks - 1
}

// describeEvacuation states which disks an evacuated instance will have.
func (r *relocator) describeEvacuation(m *move) string {
	inst, detail := m.inst, "boots from its own disks"
	switch {
	case m.kind == state.RestoreElsewhere:
		detail = "defined on " + r.hosts.All[m.to].Name()
	case m.kind == state.RebuildElsewhere && inst.Have.IsVolumeBacked():
		detail = fmt.Sprintf("boots from %s; what it had in the pool of %s is made anew", inst.Have.BootVolume(),
			inst.Host.Name())
	case m.kind == state.RebuildElsewhere:
		detail = fmt.Sprintf("new disks from its image: it loses its data on %s", inst.Host.Name())
	case inst.Have.Stopped:
		detail = "off, with its own disks"
	}
	for _, d := range r.given.State.LeftVolumes(inst.Have, m.kind) {
		detail += fmt.Sprintf(", without %s, which stays on %s", d.Volume.Address, inst.Host.Name())
	}
	if inst.Have.Found != nil {
		detail += ", as it was last seen, without display passwords"
		if m.kind != state.RestoreElsewhere && r.given.State.FirmwareOf(inst.Have.UUID) == nil {
			detail += " and UEFI variables"
		}
	}
	switch { // Autostart can't be switched off on a dead host.
	case inst.Have.HasAutostart() && !inst.Host.Reachable:
		detail += fmt.Sprintf("; it has autostart on %s: remove that before libvirt starts there", inst.Host.Name())
	case inst.Have.Found != nil:
		detail += fmt.Sprintf("; if it has autostart on %s, remove that before libvirt starts there", inst.Host.Name())
	}
	if inst.Want.PatchesTPM() && r.given.State.TPMVersion(inst.Have) == "" {
		detail += "; it loses the keys in its TPM"
	}
	if inst.Want.Priority != 0 {
		detail += fmt.Sprintf("; priority %d", inst.Want.Priority)
	}
	if f := r.given.Failures(inst.Address(), state.Migrate); f.Error != "" {
		detail += fmt.Sprintf("; tried before on %s: %s", r.given.HostName(f.LastHost), f.Error)
	}
	return detail
}

func fencedReason(h *fleet.Host) state.Reason {
	return state.Reason{
		Code: plan.ReasonHostFenced, Message: fmt.Sprintf("host %s is fenced%s", h.Name(), draft.At(h.FencedAt())),
	}
}

// reportUnevacuated reports the lost instances that fit on no other host.
func (r *relocator) reportUnevacuated() {
	if f := r.failures[allLost]; f != nil && len(r.todo.lost) > 0 {
		f.Address = r.todo.lost[0].Have.Host
		if f.Code != "" {
			r.draft.Warn(f.Message)
		}
		if f.advice != "" {
			r.draft.Warn(plan.Message{Code: schedule.CodeOfAdvice(f.advice), Address: f.Address,
				Summary: "not every guest of the fenced hosts has a place. " + f.advice})
		}
	}
	for _, inst := range r.todo.lost {
		u := plan.Unplaced{Address: inst.Address(), Source: inst.Source()}
		if inst.Want.Host == inst.Have.Host {
			_, u.Reason = isPinnedToItsHost(inst)
		} else {
			q := r.picker.MoveRequest(inst)
			r.beginMove(inst)
			u.Placement = r.abortMove(inst, q)
			u.Reason = state.Reason{Code: plan.CodeNoValidHost, Message: schedule.Summarize(u.Placement)}
			if q.FailsOver {
				u.Reason.Message = fmt.Sprintf("it %s; it waits until that host takes it, unless %s uses a backup",
					r.picker.DescribeFailover(q), advise.Command("restore %s", inst.Address()))
			}
		}
		if r.outranked[inst] {
			u.Reason.Message += "; " + outrankedText
		}
		if r.undecided[inst] {
			u.Reason.Message += "; " + undecidedText
		}
		u.Reason.Message += " (" + fencedReason(inst.Host).Message + ")"
		r.draft.AddUnplaced(u)
	}
}
