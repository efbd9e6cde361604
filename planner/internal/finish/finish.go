package finish

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/estimate"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Plan returns the finished plan. The draft must not be used afterwards.
func Plan(given *input.Given, hosts *fleet.Hosts, out *draft.Draft) *plan.Plan {
	if given.State.Site.Holds() && !given.Options.IsWhatIf() {
		out.Fail(plan.Message{Code: plan.CodeSiteDown, Summary: state.SiteHeld, Blocks: true})
	}
	showRecordedStops(given, out)
	dropIdleBarriers(out)
	p := &plan.Plan{
		Base: given.State.Head(given.Options.Tenant), Unplaced: out.Unplaced, Errors: out.Errors,
		Warnings: out.Warnings, Cancel: out.Cancel, Discard: out.Discard, Freeze: out.Freeze, Stops: out.Stops,
		Survival: out.Survival, Balance: out.Balance, Waves: out.Waves, Foreseen: out.Foreseen, Rollouts: out.Rollouts,
	}
	p.LeftOut, p.Summary.Unseen = hosts.LeftOut, len(hosts.LeftOut)
	n := 0
	p.Operations = slices.Grow(p.Operations, len(out.Jobs))
	for _, j := range out.Jobs {
		if j.Approved || j.Dropped {
			continue
		}
		n++
		j.Op.ID = state.OperationID(given.State, n)
		j.Op.Revision = given.State.Revision
		for _, before := range j.After {
			j.Op.After = append(j.Op.After, before.Op.ID)
		}
		slices.SortFunc(j.Op.After, state.CompareIDs)
		planComparison(given, p, &j.Op, j.Change)
		planPowerCut(given, j)
		p.Operations = append(p.Operations, j.Op)
		if j.Change != nil {
			j.Change.Operations = append(j.Change.Operations, j.Op.ID)
		}
	}
	for i := range p.Foreseen {
		planComparison(given, p, &p.Foreseen[i], nil)
	}
	p.Changes = sortedLines(out)
	warnOfHold(given, p)
	estimate.Plan(given.State, given.Observed, p)
	summarize(given, p)
	p.Summary.LostDisks += out.ReplacedDisks
	if given.HasTenants() && !given.IsForAllStacks() || given.IsEvacuation() {
		p.Digest = digestOfEffect(given.State, withoutPlacement(p), &given.Options)
	} else {
		p.Digest = digestOfEffect(given.State, p, &given.Options)
	}
	return p
}

// dropIdleBarriers drops the new barriers whose dependents were all dropped.
func dropIdleBarriers(out *draft.Draft) {
	isAwaited := map[*draft.Job]bool{}
	for _, j := range slices.Backward(out.Jobs) {
		j.Dropped = j.Dropped || j.Op.Action == state.Barrier && !j.Approved && !isAwaited[j]
		for _, before := range j.After {
			if !j.Dropped && before.Op.Action == state.Barrier {
				isAwaited[before] = true
			}
		}
	}
}

// sortedLines returns the changes in reading order: hosts and other objects, work under way, terminations,
// interruptions, other changes, moves, creates. But the lines of one guest or volume are in the order in which they
// happen. Lines of dropped jobs are left out.
func sortedLines(out *draft.Draft) []plan.Change {
	dropped, earlier := map[*plan.Change]bool{}, map[*plan.Change][]*plan.Change{}
	for _, j := range out.Jobs {
		if j.Dropped && j.Change != nil && len(j.Change.Operations) == 0 {
			dropped[j.Change] = true
		}
		for _, before := range j.After {
			if isShownAfter(j, before) {
				earlier[j.Change] = append(earlier[j.Change], before.Change)
			}
		}
	}
	changes := slices.DeleteFunc(out.Changes, func(ch *plan.Change) bool { return dropped[ch] })
	slices.SortStableFunc(changes, func(a, b *plan.Change) int { return rankOfLine(a) - rankOfLine(b) })
	lines, isDue := make([]plan.Change, 0, len(changes)), make(map[*plan.Change]bool, len(changes))
	for _, ch := range changes {
		isDue[ch] = true
	}
	var add func(*plan.Change)
	add = func(ch *plan.Change) {
		if isDue[ch] {
			isDue[ch] = false
			for _, before := range earlier[ch] {
				add(before)
			}
			lines = append(lines, *ch)
		}
	}
	for _, ch := range changes {
		add(ch)
	}
	return lines
}

// isShownAfter reports whether the line of a job belongs below that of a job that it waits for.
func isShownAfter(j, before *draft.Job) bool {
	if j.Change == nil || before.Change == nil || before.Dropped {
		return false
	}
	a, b := &j.Op, &before.Op
	return a.Instance != "" && a.Instance == b.Instance ||
		a.Volume != nil && (before.Vacates() || b.Volume != nil && a.Volume.Address == b.Volume.Address)
}

func rankOfLine(ch *plan.Change) int {
	switch {
	case ch.Address.Kind() != "instance":
		return 0
	case ch.Action == plan.ActContinue:
		return 1
	case ch.Action == plan.ActTerminate, ch.Action == plan.ActForget:
		return 2
	case ch.Interrupts:
		return 3
	case ch.Action == plan.ActMigrateLive, ch.Action == plan.ActMigrateCold, ch.Action == plan.ActEvacuate,
		ch.Action == plan.ActRebuildElsewhere:
		return 5
	case ch.Action == plan.ActCreate, ch.Action == plan.ActAdopt:
		return 6
	case ch.Action == plan.ActPlaceReplica:
		return 7
	}
	return 4
}

// summarize fills in the counts of the summary.
func summarize(given *input.Given, p *plan.Plan) {
	s := &p.Summary
	whole := given.State.Unabridged()
	s.Hosts, s.Instances, s.Unplaced = len(given.Spec.Hosts), len(whole.Whole().Instances), len(p.Unplaced)
	s.Existing = whole.Instances.Len()
	if !given.IsForAllStacks() {
		s.Instances, s.Existing = countOwn(whole, given.Options.Tenant)
	}
	interrupted := map[spec.Address]bool{} // A guest with several interruptions counts once.
	for i := range p.Changes {
		ch := &p.Changes[i]
		s.LostDisks += countLostDisks(given, ch)
		switch ch.Action {
		case plan.ActCreate:
			s.Create++
		case plan.ActTerminate:
			s.Terminate++
		case plan.ActMigrateLive:
			s.Live++
		case plan.ActMigrateCold:
			s.Cold++
		case plan.ActEvacuate, plan.ActRebuildElsewhere:
			s.Evacuate++
		case plan.ActRestart, plan.ActReboot:
			s.Restart++
		case plan.ActContinue, plan.ActUpload, plan.ActScheduledCopy, plan.ActPrecache:
		default:
			s.Change++
		}
		switch ch.Action {
		case plan.ActRebuild:
			s.Rebuild++
		case plan.ActDeleteVolume:
			s.DeleteVolumes++
		}
		if ch.Interrupts && ch.Action != plan.ActTerminate {
			interrupted[ch.Address] = true
		}
	}
	s.Interrupt = len(interrupted)
}

// countOwn counts the instances of a stack in the spec and in the record.
func countOwn(st state.State, tenant string) (wanted, existing int) {
	blocks := st.Whole().Instances
	for i := range blocks {
		if blocks[i].Address.Tenant() == tenant {
			wanted++
		}
	}
	for a := range st.Instances.All() {
		if spec.Address(a).Tenant() == tenant {
			existing++
		}
	}
	return wanted, existing
}

// countLostDisks counts the disks that a change replaces or moves to the trash.
func countLostDisks(given *input.Given, ch *plan.Change) int {
	switch ch.Action {
	case plan.ActDeleteVolume, plan.ActRebuild, plan.ActRevertRebuild, plan.ActRestoreBackup:
		if !ch.Facts.Fills {
			return 1
		}
	case plan.ActTerminate, plan.ActRebuildElsewhere:
		in, _ := given.State.Instances.Get(string(ch.Address))
		if s, shelved := given.State.Shelved.Get(string(ch.Address)); shelved && s.Instance.IsVolumeBacked() {
			return len(s.Images)
		} else if shelved {
			return max(len(s.Images), 1)
		}
		if in != nil && in.IsVolumeBacked() {
			return countDataDisks(in)
		}
		return max(countDataDisks(in), 1)
	}
	return 0
}

// countDataDisks counts the disks of an instance that hold the guest's data.
func countDataDisks(in *state.Instance) (n int) {
	if in == nil {
		return 0
	}
	for _, d := range in.OwnDisks() {
		if d.Role != "config" && d.Role != "swap" && d.Role != state.DiskRescue && !d.Borrowed {
			n++
		}
	}
	return n
}
