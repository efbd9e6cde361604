package planner

import (
	"cmp"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/capacity"
	"github.com/novaplan/novaplan/planner/internal/diff"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/edits"
	"github.com/novaplan/novaplan/planner/internal/finish"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/inplace"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/maintain"
	"github.com/novaplan/novaplan/planner/internal/order"
	"github.com/novaplan/novaplan/planner/internal/pending"
	"github.com/novaplan/novaplan/planner/internal/relocate"
	"github.com/novaplan/novaplan/planner/internal/schedule"
	"github.com/novaplan/novaplan/planner/internal/snapshot"
	"github.com/novaplan/novaplan/planner/internal/survey"
	"github.com/novaplan/novaplan/planner/internal/volume"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// decided is the fleet as the approved operations will leave it.
type decided struct {
	out     *draft.Draft
	holds   input.Holds
	hosts   *fleet.Hosts
	future  *placement.Fleet
	picker  *schedule.Picker
	volumes *volume.Ledger
}

func surveyDecided(given *input.Given) decided {
	d := decided{out: draft.New(given), holds: input.NewHolds(given)}
	d.hosts = survey.Hosts(given, d.out)
	d.future = fleet.Current(given, d.hosts)
	pending.Resume(given, d.holds, d.hosts, d.future, d.out)
	d.volumes = volume.NewLedger(given, d.holds, d.hosts, d.future, d.out)
	d.picker = schedule.NewPicker(given, d.hosts, d.future, d.volumes)
	return d
}

// planMaintenance is the pipeline of a rebalance or a roll.
func planMaintenance(given *input.Given) *plan.Plan {
	d := surveyDecided(given)
	maintain.Run(given, d.hosts, d.picker, d.future,
		relocate.NewMover(given, d.holds, d.hosts, d.picker, d.future, d.out), d.out)
	survey.PutBackFiles(given, d.holds, d.hosts, d.out)
	order.Jobs(given, d.hosts, d.picker, d.out)
	snapshot.Move(given, d.hosts, d.future, d.out)
	relocate.WarnQEMUUsers(given, d.hosts, d.out)
	return finishPlan(given, d.hosts, d.picker, d.future, d.out)
}

// keepSurvival shortens a rebalance until the fleet survives every loss that it does now, if the survive block blocks
// or nobody would see its warning.
func keepSurvival(given *input.Given, p *plan.Plan) *plan.Plan {
	if p.Survival == nil || len(p.Survival.Failing) == 0 || len(p.Operations) == 0 ||
		!given.Spec.Scheduler.Survive.Blocks() && !given.Options.Unasked {
		return p
	}
	limited := func(moves int) *plan.Plan {
		with, rebalance := *given, *given.Options.Rebalance
		with.Options.Rebalance, rebalance.MaxMoves = &rebalance, cmp.Or(moves, -1)
		p := planMaintenance(&with)
		p.Warnings = append(p.Warnings,
			plan.Message{Code: plan.CodeSurvival, Summary: "further moves are left out, because they would break N+1"})
		return p
	}
	failing := limited(0).Survival.Failing
	for moves := len(p.Operations) / 2; len(p.Operations) > 0 &&
		slices.ContainsFunc(p.Survival.Failing, func(name string) bool { return !slices.Contains(failing, name) }); {
		p, moves = limited(moves), moves/2
	}
	return p
}

// finishPlan completes a draft whose jobs are in order.
func finishPlan(
	given *input.Given, hosts *fleet.Hosts, picker *schedule.Picker, future *placement.Fleet, out *draft.Draft,
) *plan.Plan {
	guard.RefuseOneWayJobs(given, out)
	guard.RefuseRestartsWithoutPool(given, out)
	guard.RefuseOutdatedDisks(given, hosts, out)
	picker.AttachDecisions(out.Jobs)
	picker.WarnSoftGroups(out)
	out.Rollouts = order.Rollouts(given, out)
	order.WarnOfRollouts(given, out)
	guard.DescribeFirmware(given, out)
	inplace.AnnounceEdits(given, hosts, out)
	diff.WarnOfAutostartOrder(given, out)
	edits.WarnLeftOut(given, hosts, out)
	capacity.WarnOvercommit(given, hosts, future, out)
	capacity.CheckSurvival(given, hosts, picker, future, out)
	out.Errors = append(out.Errors, picker.Failures()...)
	p := finish.Plan(given, hosts, out)
	p.Answers, p.Questions = given.Scheduler.Answers(), picker.Questions()
	return p
}

// CapacityOf counts how many more instances of each flavor fit, with their disks in a pool. Without one it takes the
// pool that most instances use. An external scheduler isn't asked.
func CapacityOf(st state.State, obs *observed.Fleet, pool spec.Address) *plan.Capacity {
	given := input.New(st, obs, time.Time{}, plan.Options{})
	d := surveyDecided(given)
	return capacity.Count(given, d.hosts, d.picker, d.future, d.out, pool)
}

// Offers lists the resources of a host that the spec's guests need, such as "network lan" and "pool /srv/vms". If it
// can't be used at all, problem says why.
func Offers(st state.State, obs *observed.Fleet, host spec.Address) (offers []string, problem string) {
	given := input.New(st, obs, time.Time{}, plan.Options{})
	hosts := survey.Hosts(given, draft.New(given))
	return maintain.Offers(given, hosts.Get(host), fleet.Current(given, hosts))
}
