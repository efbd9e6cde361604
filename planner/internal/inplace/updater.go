package inplace

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/port"
	"github.com/novaplan/novaplan/planner/internal/schedule"
	"github.com/novaplan/novaplan/planner/internal/volume"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Updater plans changes to instances on their hosts. It collects the problems that many instances share, so that each
// is reported once.
type Updater struct {
	given   *input.Given
	hosts   *fleet.Hosts
	picker  *schedule.Picker
	future  *placement.Fleet
	volumes *volume.Ledger
	draft   *draft.Draft
	ports   *port.Allocator

	imageMismatches   map[spec.Address]imageMismatch     // by image; see ReportImageMismatches
	missingNetworks   map[missingNetwork]*affectedGuests // see ReportMissingNetworks
	unverifiedBridges map[*fleet.Host][]string           // likewise
	toShelve          []*fleet.Instance                  // see CompleteFilters

	// Shortcuts for the comparison of many instances, in which reading memory takes most of the time.
	hasNetwork []*spec.Network // by host ordinal, the last network that the host was found to have
	outdated   *state.OutdatedFinder
}

// NewUpdater returns an updater that adds its jobs to out and accounts for the room that they take in future.
func NewUpdater(
	given *input.Given, hosts *fleet.Hosts, picker *schedule.Picker, future *placement.Fleet, volumes *volume.Ledger,
	out *draft.Draft,
) *Updater {
	return &Updater{
		given: given, hosts: hosts, picker: picker, future: future, volumes: volumes, draft: out,
		ports: port.NewAllocator(given, out), outdated: given.State.NewOutdatedFinder(),
		imageMismatches: map[spec.Address]imageMismatch{}, hasNetwork: make([]*spec.Network, len(hosts.All)),
	}
}

// Update compares an instance with its block and plans the differences. For a new size it only sets Resize, because the
// instance may have to move first.
//
// The comparisons share one Redefine job. updateSecurity replaces its Build, so others that set Build must come later
// and merge with it.
func (u *Updater) Update(inst *fleet.Instance) {
	u.updateImage(inst)
	u.updateUserData(inst)
	u.ShowSettings(inst)
	u.warnAboutDisplay(inst)
	u.checkCPU(inst)
	u.updatePower(inst)
	u.noteResize(inst)
	rewired := u.rewire(inst)
	u.updateDefinition(inst)
	u.undoEdits(inst)
	if !rewired {
		u.updateSecurity(inst)
		u.updateNICs(inst)
	}
	u.updateSetup(inst)
	u.warnDevicesPending(inst)
	u.updateBuses(inst)
	u.confine(inst)
	u.updateAutostart(inst)
	u.updateKey(inst)
	u.volumes.DetachUnwanted(inst)
	u.assumeEarlyStop(inst)
}

// assumeEarlyStop lets later phases see a guest as off if its stop precedes a job that takes something from it. Such
// jobs come before a move, which is then a cold one.
func (u *Updater) assumeEarlyStop(inst *fleet.Instance) {
	jobs := u.draft.JobsOf(inst.Address())
	if slices.ContainsFunc(jobs, func(j *draft.Job) bool { return j.Takes }) &&
		slices.ContainsFunc(jobs, func(j *draft.Job) bool { return j.Op.Action == state.Stop && !j.Approved }) {
		inst.Assume(observed.PowerOff)
	}
}

// RestoreState plans the jobs that bring an evacuated instance back into its wanted state. Its memory is lost, so a
// paused or suspended one boots first. An outstanding resize is noted in Resize.
func (u *Updater) RestoreState(inst *fleet.Instance) {
	if !u.given.IsEvacuation() {
		u.noteResize(inst)
	}
	switch inst.Want.State {
	case spec.Paused:
		u.draft.Act(inst, state.Pause, plan.ActPause, draft.StateReason(spec.Paused))
	case spec.Suspended:
		if !guard.RefuseSuspend(u.draft, inst.Want, inst.Have.Assignment.Asked()) {
			u.draft.Act(inst, state.Suspend, plan.ActSuspend, draft.StateReason(spec.Suspended))
		}
	case spec.Rescued:
		u.rescueEvacuated(inst)
	case spec.Running, "":
		if inst.Have.Rescued() && inst.Have.Pool.Shared &&
			!guard.RefuseLocked(u.draft, inst, inst.Want.Locked, "the end of its rescue") {
			u.planUnrescue(inst)
		}
		if inst.Have.Stopped && !guard.RefuseLocked(u.draft, inst, inst.Want.Locked, "start") {
			u.draft.Act(inst, state.StartUp, plan.ActStart, draft.StateReason(spec.Running))
		}
	}
}

// updateDefinition plans to redefine a domain that differs from the record, or whose stamp has an address that a moved
// block replaced. The guest is not interrupted.
func (u *Updater) updateDefinition(inst *fleet.Instance) {
	if inst.Domain == nil {
		return
	}
	diffs := fleet.DefinitionDrift(inst.Domain, inst.Have)
	switch was := inst.Domain.Address; {
	case was != "" && was != inst.Have.Address:
		j := u.draft.Act(inst, state.Redefine, plan.ActMove,
			state.Reason{Code: plan.ReasonMoved, Message: fmt.Sprintf("%s is now %s", was, inst.Have.Address)})
		j.Change.Details = []string{"the guest is not touched, only the stamp on its domain"}
		j.Change.Attributes = []plan.AttributeChange{
			{Name: "address", Old: string(was), New: string(inst.Have.Address)},
		}
	case len(diffs) > 0 && !u.given.LeavesAt(inst.Address(), plan.ReasonFoundChanged) && !u.isLeftToOperator(inst):
		j := u.draft.Act(inst, state.Redefine, plan.ActUpdate,
			state.Reason{
				Code: plan.ReasonFoundChanged, Message: "found changed on the host: " + strings.Join(diffs, "; "),
			})
		j.Change.Details = []string{"no interruption; what differs takes effect at its next start"}
		if inst.Have.Found != nil {
			j.Change.Details = []string{"put back as its block says, from its next start; edit the block to keep it"}
		}
	}
}
