package planner

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// AutoApply selects which plans may be carried out without manual approval.
type AutoApply string

// The levels of AutoApply: every plan, only plans that destroy, interrupt and weaken nothing, or none.
const (
	AutoAll  AutoApply = "all"
	AutoSafe AutoApply = "safe" // the default
	AutoNone AutoApply = "none"
)

// The default cap is the larger of these two. A fleet of fewer than forty instances may lose the use of one.
const (
	DefaultCapShare = state.DefaultCapPercent / 100.0
)

// Policy limits automatic approval. The zero Policy is the default.
type Policy struct {
	Auto AutoApply // "" means AutoSafe
	Cap  Cap
}

// Cap limits how many instances one plan may change automatically: the larger of Count and Share of the existing ones.
// It keeps a half-saved file or a wrong branch from emptying a fleet. Above the cap, the whole plan waits. If one of
// the two is 0 the other applies, and if both are, the defaults do.
type Cap struct {
	Count int
	Share float64 // between 0 and 1
	Off   bool    // disables the cap
}

// Of returns how many instances one plan may change in a fleet of that size.
func (c Cap) Of(existing int) int {
	count, share := c.Count, c.Share
	if count == 0 && share == 0 {
		count, share = state.DefaultCapCount, DefaultCapShare
	}
	return max(count, int(float64(share*float64(existing))+rounding))
}

// rounding compensates for shares that float64 cannot represent, so that 29 % of 100 is 29.
const rounding = 1e-9

// Verdict states whether a plan may be approved automatically and, if not, all the reasons.
type Verdict struct {
	Auto bool
	Why  []string // one clause per reason: "2 instances would be terminated"
}

// Judge decides whether p may be approved automatically. It is pure, and reads nothing but p.
//
// Under AutoSafe, a change needs manual approval if it loses data or a guest notices it: termination, rebuild,
// restart, stop, pause, evacuation, forgetting, the loss of a volume, and a move against a tenant's block. So does
// one that weakens a protection. A change that loses edits made by hand as a side effect needs it under every policy.
// So do a change that Overcommits, and a plan with the warning CodeRestored.
//
// The cap counts changes to existing instances. It does not count creations, approved operations, repairs of drift or
// the moves that drain or make room; otherwise no host could be emptied by editing its mode.
//
// A due backup and the expiry of an unconfirmed resize never need approval, because the instance's block gives it.
//
// What the spec will do to a guest that is busy now counts as if the plan did it; see Plan.Deferred.
//
// A plan with errors may still be carried out as far as it goes, unless an error blocks; see Plan.Blocked.
func Judge(p *plan.Plan, policy Policy) Verdict {
	v := judgeBesidesMemory(p, policy)
	if names := overcommitting(p); len(names) > 0 {
		v.Auto, v.Why = false, append(v.Why,
			phrase.List(names, 4)+" would get more memory than the host has, and no ram_allocation_ratio is written")
	}
	return v
}

// overcommitting lists the blocks of the changes that have Overcommits.
func overcommitting(p *plan.Plan) (names []string) {
	for i := range p.Changes {
		if ch := &p.Changes[i]; ch.Overcommits {
			names = append(names, string(ch.Address.Block()))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// judgeBesidesMemory is Judge without regard to Change.Overcommits.
func judgeBesidesMemory(p *plan.Plan, policy Policy) Verdict {
	p = withDeferred(p)
	var reasons []string
	if m := p.Blocked(); m != nil {
		reasons = append(reasons, m.Summary)
	}
	switch policy.Auto {
	case AutoAll:
	case AutoNone:
		if !p.Empty() && !isOnlyRoutine(p) {
			reasons = append(reasons, "nothing is applied by itself (auto_apply is none)")
		}
	default:
		reasons = append(reasons, describeUnsafe(p)...)
	}
	if slices.ContainsFunc(p.Warnings, func(m plan.Message) bool { return m.Code == plan.CodeRestored }) {
		reasons = append(reasons, "the record was restored, and guests may have changed on purpose since")
	}
	if i := slices.IndexFunc(p.Changes, isRefill); i >= 0 {
		reasons = append(reasons, fmt.Sprintf("%s would be filled again from its source", p.Changes[i].Address))
	}
	if names := losingEdits(p); len(names) > 0 {
		reasons = append(reasons, phrase.List(names, 4)+" would lose what was edited by hand")
	}
	of := p.Summary.Existing
	if limit, n := policy.Cap.Of(of), countCapped(p); n > limit && !policy.Cap.Off {
		reasons = append(reasons, fmt.Sprintf("%d of %d instances would change, and the limit is %d", n, of, limit))
	}
	switch limit, n, changed := policy.Cap.Of(of), countActions(p, plan.ActDeleteVolume), countCapped(p); {
	case policy.Cap.Off:
	case n > limit:
		reasons = append(reasons, fmt.Sprintf("%d volumes would be deleted, and the limit is %d", n, limit))
	case n > 0 && changed <= limit && n+changed > limit:
		reasons = append(reasons, fmt.Sprintf("%s would change and %s be deleted, and the limit is %d",
			phrase.Count(changed, "instance", "instances"), phrase.Count(n, "volume", "volumes"), limit))
	}
	if n := countEnded(p); len(reasons) == 0 && n > 0 && n >= of {
		reasons = append(reasons, "no existing instance would be left")
	}
	return Verdict{Auto: len(reasons) == 0, Why: reasons}
}

// withDeferred returns a plan that has its deferred changes among the others.
func withDeferred(p *plan.Plan) *plan.Plan {
	deferred := p.Deferred()
	if len(deferred) == 0 {
		return p
	}
	all := *p
	all.Changes = slices.Concat(p.Changes, deferred)
	return &all
}

func isOnlyRoutine(p *plan.Plan) bool {
	return len(p.Cancel) == 0 && len(p.Changes) > 0 && !slices.ContainsFunc(p.Changes, func(ch plan.Change) bool {
		return !ch.Routine()
	})
}

// countEnded counts the instances that a plan terminates or forgets. Ending all of them may be a mistake, however few
// they are.
func countEnded(p *plan.Plan) (n int) {
	for i := range p.Changes {
		if harm := harmOf(&p.Changes[i]); harm == beTerminated || harm == beForgotten {
			n++
		}
	}
	return n
}

// describeUnsafe lists the changes that AutoSafe does not allow, one clause for each kind.
func describeUnsafe(p *plan.Plan) []string {
	counts := map[string]int{}
	for i := range p.Changes {
		if harm := harmOf(&p.Changes[i]); harm != "" {
			counts[harm]++
		}
	}
	var reasons []string
	for _, harm := range []string{beTerminated, beForgotten, beRebuilt, beEvacuated, beRestarted, beInterrupted} {
		if n := counts[harm]; n > 0 {
			reasons = append(reasons, fmt.Sprintf("%s would be %s", phrase.Count(n, "instance", "instances"), harm))
		}
	}
	if n := countActions(p, plan.ActDeleteVolume); n > 0 {
		reasons = append(reasons, phrase.Count(n, "volume", "volumes")+" would be deleted")
	}
	if slices.ContainsFunc(p.Warnings, func(m plan.Message) bool { return m.Code == plan.CodeOverruled }) {
		reasons = append(reasons, "a drain would overrule the block of a tenant")
	}
	if n := countActions(p, plan.ActDetach); n > 0 {
		reasons = append(reasons, phrase.Count(n, "volume", "volumes")+" would be detached")
	}
	if names := successors(p); len(names) > 0 {
		reasons = append(reasons,
			phrase.List(names, 4)+
				" would begin empty, though the trash has the old data; `novaplan trash list` says how to undelete it")
	}
	if names := weakened(p); len(names) > 0 {
		reasons = append(reasons, "a protection would be weakened in "+phrase.List(names, 4))
	}
	snapshots := 0
	for _, a := range p.Discard {
		if a.Kind() == "snapshot" { // shelved instances count as terminated
			snapshots++
		}
	}
	if snapshots > 0 {
		reasons = append(reasons, phrase.Count(snapshots, "snapshot", "snapshots")+" would be discarded")
	}
	return reasons
}

// weakened lists the blocks in which a plan weakens a protection.
func weakened(p *plan.Plan) (names []string) {
	for i := range p.Changes {
		if ch := &p.Changes[i]; len(ch.Weakens) > 0 {
			names = append(names, string(ch.Address.Block()))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// losingEdits lists the instances whose edits a plan drops as a side effect.
func losingEdits(p *plan.Plan) (names []string) {
	for i := range p.Changes {
		if ch := &p.Changes[i]; ch.DropsEdits() {
			names = append(names, string(ch.Address))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// countActions counts the changes with an action.
func countActions(p *plan.Plan, action plan.ChangeAction) (n int) {
	for i := range p.Changes {
		if p.Changes[i].Action == action {
			n++
		}
	}
	return n
}

// successors lists the new volumes and instances that have a predecessor in the trash, which the user may want back
// instead.
func successors(p *plan.Plan) (names []string) {
	for i := range p.Changes {
		if ch := &p.Changes[i]; ch.Reason.Code == plan.ReasonSuccessor && ch.Action != plan.ActContinue {
			names = append(names, string(ch.Address))
		}
	}
	return names
}

// The kinds of harm to an instance. Each completes "2 instances would be ...".
const (
	beTerminated  = "terminated"
	beForgotten   = "forgotten"
	beRebuilt     = "rebuilt"
	beEvacuated   = "started elsewhere"
	beRestarted   = "restarted"
	beInterrupted = "interrupted"
)

// harmOf returns the kind of harm that a change does to its instance, or "".
func harmOf(ch *plan.Change) string {
	switch {
	case ch.Routine(), ch.Action == plan.ActContinue: // These are approved already.
		return ""
	case ch.Action == plan.ActTerminate:
		return beTerminated
	case ch.Action == plan.ActForget:
		return beForgotten
	case ch.Action == plan.ActRebuild, ch.Action == plan.ActRestoreBackup:
		return beRebuilt
	case ch.Action == plan.ActEvacuate, ch.Action == plan.ActRebuildElsewhere:
		return beEvacuated
	case ch.Action == plan.ActRestart, ch.Action == plan.ActReboot:
		return beRestarted
	case ch.Interrupts:
		return beInterrupted
	}
	return ""
}

// countCapped counts the instances whose changes count against the cap.
func countCapped(p *plan.Plan) int {
	touched := map[spec.Address]bool{}
	for i := range p.Changes {
		if ch := &p.Changes[i]; ch.Address.Kind() == "instance" && countsAgainstCap(ch) {
			touched[ch.Address] = true
		}
	}
	return len(touched)
}

func countsAgainstCap(ch *plan.Change) bool {
	if ch.Routine() || ch.IsBlockEdit() {
		return false
	}
	switch ch.Action {
	case plan.ActCreate, plan.ActAdopt, plan.ActContinue, plan.ActUpload, plan.ActStart, plan.ActResume,
		plan.ActCopyShelvedImages, plan.ActPlaceReplica, plan.ActCheckReady, plan.ActMoveSnapshot:
		return false
	case plan.ActMigrateLive, plan.ActMigrateCold:
		serves := ch.Reason.Code == plan.ReasonHostDrain || ch.Reason.Code == plan.ReasonHop || ch.Reason.Code == plan.ReasonMakeRoom
		return !serves || ch.Interrupts
	}
	return ch.Interrupts || !plan.IsDrift(ch.Reason.Code)
}
