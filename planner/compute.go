package planner

import (
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/adopt"
	"github.com/novaplan/novaplan/planner/internal/backup"
	"github.com/novaplan/novaplan/planner/internal/check"
	"github.com/novaplan/novaplan/planner/internal/create"
	"github.com/novaplan/novaplan/planner/internal/diff"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/edits"
	"github.com/novaplan/novaplan/planner/internal/finish"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/identity"
	"github.com/novaplan/novaplan/planner/internal/images"
	"github.com/novaplan/novaplan/planner/internal/inplace"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/oneoff"
	"github.com/novaplan/novaplan/planner/internal/order"
	"github.com/novaplan/novaplan/planner/internal/pending"
	"github.com/novaplan/novaplan/planner/internal/port"
	"github.com/novaplan/novaplan/planner/internal/relocate"
	"github.com/novaplan/novaplan/planner/internal/remove"
	"github.com/novaplan/novaplan/planner/internal/replica"
	"github.com/novaplan/novaplan/planner/internal/restore"
	"github.com/novaplan/novaplan/planner/internal/schedule"
	"github.com/novaplan/novaplan/planner/internal/snapshot"
	"github.com/novaplan/novaplan/planner/internal/survey"
	"github.com/novaplan/novaplan/planner/internal/tenancy"
	"github.com/novaplan/novaplan/planner/internal/volume"
	"github.com/novaplan/novaplan/planner/internal/windows"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Compute decides what has to be done so that the fleet matches st.Desired. It is pure: equal arguments give equal
// plans, byte for byte. obs may be nil; then nothing was observed, and nothing is decided about existing instances.
func Compute(st state.State, obs *observed.Fleet, now time.Time, o plan.Options) *plan.Plan {
	if len(o.Asks) > 0 || IsForFewServers(st, &o) {
		if part, seen, ok := Excerpt(st, obs, o.About); ok {
			if p := computeAll(part, seen, now, o); !IsRefusal(p) && (len(o.Asks) > 0 || IsEveryday(p)) {
				return p
			}
		}
	}
	return computeAll(st, obs, now, o)
}

// computeAll is Compute for all that it is given.
func computeAll(st state.State, obs *observed.Fleet, now time.Time, o plan.Options) *plan.Plan {
	st, obs, refusals := assume(st, obs, o)
	given := input.New(st, obs, now, o)
	if refusals = append(refusals, tenancy.Refusals(given)...); len(refusals) > 0 {
		out := draft.New(given)
		out.Errors = refusals
		return finish.Plan(given, fleet.ListHosts(given), out)
	}
	if o.RecordsStops() {
		out := draft.New(given)
		hosts := oneoff.RecordStops(given, out)
		guard.RefuseOneWayJobs(given, out)
		return finish.Plan(given, hosts, out)
	}
	if given.IsEvacuation() {
		return planEvacuation(given)
	}
	if o.IsMaintenance() {
		return keepSurvival(given, planMaintenance(given))
	}
	compute := func(given *input.Given) *plan.Plan {
		p, _ := runAndSearch(given)
		return p
	}
	p := tenancy.Overrule(given, compute(given), compute)
	edits.MarkIrreversible(given, p)
	edits.Blocks(given, p, identity.AddressMapper(given.Spec))
	return p
}

// freezeOtherDisks holds the guests that have other disks than recorded. To report the changes that freezing holds
// back, it plans once more without freezing.
func freezeOtherDisks(given *input.Given, holds input.Holds, locator *survey.Locator) []spec.Address {
	if given.IgnoresOtherDisks {
		return nil
	}
	var unfrozen *plan.Plan
	return locator.FreezeOtherDisks(holds, func() *plan.Plan {
		if unfrozen == nil {
			trial := *given
			trial.IgnoresOtherDisks = true
			unfrozen, _ = runPhases(&trial)
		}
		return unfrozen
	})
}

// runPhases is the pipeline that DESIGN.md draws. It also returns what tells whether another run is needed.
//
// given, holds and hosts are read-only. Phases write their decisions to future, the fleet as it will be, and to out,
// the draft of the plan. The order of the calls is also the order of the plan's messages.
func runPhases(given *input.Given) (*plan.Plan, findings) {
	out, holds := draft.New(given), input.NewHolds(given)

	// Establish the current fleet and the approved operations.
	hosts := survey.Hosts(given, out)
	tenancy.RestateHostProblems(given, hosts, out)
	future := fleet.Current(given, hosts)
	backingUp := pending.Resume(given, holds, hosts, future, out)
	survey.ClaimHosts(given, holds, hosts, out)
	locator := survey.Domains(given, hosts, out)
	pending.MarkInterruptions(given, locator, out)
	holds = holds.With(identity.Check(given, holds, out)).With(freezeOtherDisks(given, holds, locator))
	holds = holds.With(survey.HoldStalled(given, hosts, out))

	// Set up the parts that more than one phase uses.
	volumes := volume.NewLedger(given, holds, hosts, future, out)
	picker := schedule.NewPicker(given, hosts, future, volumes)
	updater := inplace.NewUpdater(given, hosts, picker, future, volumes, out)
	creator := create.New(given, holds, hosts, locator, picker, future, volumes, out)

	// Compare the spec with the record, and decide everything that needs no choice of host.
	found := diff.Compare(given, holds, hosts, locator, picker, updater, out)
	remove.Instances(given, holds, hosts, future, volumes, out, found.Removed)
	admitted := creator.Admit(adopt.Plan(given, holds, hosts, future, out, found.New))
	updater.ReportMissingNetworks()
	reviewNetworksAndPools(given, hosts, out)
	oneoff.Finish(given, volumes, out)
	diff.ReportFenced(given, hosts, out, found)
	remove.Hosts(given, holds, hosts, volumes, out)
	reviewImages(given, updater, out)

	// Choose hosts. Existing instances get the room first.
	mover := relocate.NewMover(given, holds, hosts, picker, future, out)
	relocate.Run(mover, updater, found, creator.Requests(found.Unshelving, admitted))
	creator.Place(found.Unshelving, admitted, mover.MakeRoom)
	updater.CompleteFilters(found.Kept)
	updater.WarnAboutHardware()

	// Plan the storage work, which depends on where instances will be.
	snapshot.Reconcile(given, holds, hosts, out)
	volumes.Reconcile(found.Kept)
	create.ReportUnrevived(given, holds, out)
	updater.CopyShelvedImages(holds)
	updater.DeliverKeysAfterRestores()
	oneoff.AnswerForVolumes(given, volumes, out)
	snapshot.Volumes(given, holds, volumes, out)
	backup.PlanDue(given, holds, hosts, volumes, out, onlyChosen(given, found.Kept), backingUp)
	restore.WarnOfProblems(given, out)
	images.Precache(given, holds, hosts, out)
	reviewAlterations(given, holds, hosts, out)
	reviewTies(given, hosts, out)
	guard.RefuseStoppedDisks(given, out)
	replica.Place(given, holds, hosts, picker, future, out)
	dropUnneededClaims(given, out)

	// Order the jobs and complete the plan.
	withheld := orderJobs(given, hosts, picker, volumes, out)
	snapshot.Move(given, hosts, future, out)
	relocate.WarnPaused(out, found)
	port.WarnMTUs(given, out)
	port.WarnMacvtaps(given, out)
	windows.Warn(given, out)
	images.ShowUploads(given, hosts, out)
	reviewStack(given, out)
	p := finishPlan(given, hosts, picker, future, out)
	p.Outdated = updater.ListOutdated(found.Kept)
	check.Run(given, future, out, p)
	return p, findings{picker, found.Resizes, withheld}
}

// orderJobs puts the jobs in order, and returns the halves of handovers that another run must leave out.
func orderJobs(
	given *input.Given, hosts *fleet.Hosts, picker *schedule.Picker, volumes *volume.Ledger, out *draft.Draft,
) map[spec.Address]plan.Message {
	handovers := port.OrderHandovers(given, out)
	order.Jobs(given, hosts, picker, out)
	withheld := handovers.Withhold()
	volumes.Withhold(withheld)
	relocate.WarnQEMUUsers(given, hosts, out)
	return withheld
}

// reviewNetworksAndPools adds the lines and messages about their blocks.
func reviewNetworksAndPools(given *input.Given, hosts *fleet.Hosts, out *draft.Draft) {
	edits.Networks(given, out)
	port.WarnForbidden(given, out)
	port.WarnUnenforced(given, hosts, out)
	edits.Pools(given, hosts, out)
	edits.NewPools(given, out)
}

// reviewAlterations reports what was lost or altered beside the domains' definitions, and plans to put files back.
func reviewAlterations(given *input.Given, holds input.Holds, hosts *fleet.Hosts, out *draft.Draft) {
	survey.WarnLostStorage(given, hosts, out)
	survey.WarnAltered(given, hosts, out)
	survey.PutBackFiles(given, holds, hosts, out)
}

// reviewTies checks what keeps guests on their hosts, once new guests have one.
func reviewTies(given *input.Given, hosts *fleet.Hosts, out *draft.Draft) {
	diff.WarnOfProtections(given, out)
	diff.RefuseAutostart(given, out)
	guard.RefuseDevices(given, hosts, out)
	guard.ReportExposures(given, hosts, out)
}

// reviewImages adds the lines about their blocks, and the messages about guests that don't match them.
func reviewImages(given *input.Given, updater *inplace.Updater, out *draft.Draft) {
	edits.Images(given, out)
	updater.ReportImageMismatches()
}

// reviewStack adds the lines and messages about the stack as a whole, and drops messages that the stack may not see.
func reviewStack(given *input.Given, out *draft.Draft) {
	edits.Stack(given, out)
	tenancy.ShowEdits(given, out)
	tenancy.ShowTransfers(given, out)
	tenancy.WarnShared(given, out)
	tenancy.CheckCommands(given, out)
	tenancy.Review(given, out)
	tenancy.DropForeignMessages(given, out)
	edits.Scheduler(given, out)
	edits.Fencing(given, out)
	edits.Ceph(given, out)
}
