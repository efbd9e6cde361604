package relocate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/diff"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Rehearse says what an evacuation would do with each guest of a host. It changes nothing.
func (m *Mover) Rehearse(h *fleet.Host, budget *placement.Budget) (guests []plan.GuestFailover) {
	note := func(inst *fleet.Instance, outcome, to, detail string) {
		g := plan.GuestFailover{Address: inst.Address(), Outcome: outcome, To: to, Detail: detail}
		if inst.Want != nil {
			g.Priority = inst.Want.Priority
		}
		saved := guard.FindSavedFirmware(m.given, inst.Have)
		g.LacksFirmware = saved.LacksTPM || saved.LacksVariables
		if saved.Noun != "" {
			g.FirmwareAge = max(time.Minute, m.given.Now.Sub(saved.At))
		}
		if to != "" && (inst.Restore == nil || inst.FailsOver()) {
			g.Detail = strings.Join(append([]string{detail}, saved.Describe(m.given.Now)...), "; ")
		}
		guests = append(guests, g)
	}
	var lost []*fleet.Instance
	for _, inst := range diff.GuestsOf(m.given, h.AsFenced()) {
		if m.hasLeft(inst) {
			note(inst, plan.WaitsUnsettled, "", "an operation is taking it off the host")
		} else if waits := diff.WouldWait(m.given, m.hosts, inst); waits.Code != "" {
			note(inst, waits.Code, "", waits.Message)
		} else {
			lost = append(lost, inst)
		}
	}
	defer m.future.Close(h.Ordinal)()
	m.lift(lost)
	defer m.putBack(lost)
	a := m.allot(byPriority(lost), budget)
	for k, inst := range a.served {
		outcome, detail := m.describeReturn(inst)
		note(inst, outcome, m.hosts.All[a.Hosts[k]].Name(), detail)
	}
	outranked := a.findOutranked()
	a.occupy()
	defer a.vacate()
	for _, inst := range a.left {
		why := "it fits on no other host"
		if m.given.Explains(inst.Address()) || inst.FailsOver() {
			why = m.picker.DescribeHomeless(m.picker.MoveRequest(inst))
		}
		if outranked[inst] {
			why += "; " + outrankedText
		}
		if a.undecided[inst] {
			why += "; " + undecidedText
		}
		outcome := plan.WaitsRoom
		if inst.FailsOver() && m.hosts.Get(inst.Restore.Replica.Host).Refusal != "" {
			outcome = plan.WaitsReplicaHost
		}
		note(inst, outcome, "", why)
	}
	slices.SortStableFunc(guests, func(a, b plan.GuestFailover) int { return cmp.Compare(b.Priority, a.Priority) })
	return guests
}

func (m *Mover) describeReturn(inst *fleet.Instance) (outcome, detail string) {
	outcome, detail = plan.ComesBackEvacuated, "with its own disks"
	if inst.Restore != nil {
		age := phrase.Age(max(time.Minute, m.given.Now.Sub(inst.Restore.At)))
		outcome, detail = plan.ComesBackRestored, fmt.Sprintf("from a backup that is %s old", age)
		if inst.FailsOver() {
			outcome, detail = plan.ComesBackOnReplica, fmt.Sprintf("on its replica, which is %s old", age)
		}
	} else if inst.Have.HasLocalData() {
		outcome, detail = plan.ComesBackRebuilt, "from its image, without its data"
	}
	if inst.Want.State == spec.Stopped {
		detail += "; it stays off"
	}
	return outcome, detail
}
