package planner

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// AutoApply says what may be carried out without anybody's word.
type AutoApply string

// What may be carried out by itself: everything, what destroys, rebuilds and restarts nothing, or nothing.
const (
	AutoAll  AutoApply = "all"
	AutoSafe AutoApply = "safe" // the default
	AutoNone AutoApply = "none"
)

// The default cap: the larger of the two. A fleet of fewer than forty instances may lose the use of one.
const (
	DefaultCapCount = state.DefaultCapCount
	DefaultCapShare = state.DefaultCapPercent / 100.0
)

// Policy is how far plans may be approved without anybody's word. The zero Policy is the default one.
type Policy struct {
	Auto AutoApply // "": AutoSafe
	Cap  Cap
}

// Cap bounds how many instances one plan may change: the larger of Count and Share of those that exist. It
// keeps a half-saved file or a wrong branch from emptying a fleet. Above it, the whole plan waits. One that is 0 leaves
// the word to the other; when both are, the defaults hold.
type Cap struct {
	Count int
	Share float64 // between 0 and 1
	Off   bool    // there is no cap
}

// Of returns how many of existing instances may be changed by one plan.
func (c Cap) Of(existing int) int {
	count, share := c.Count, c.Share
	if count == 0 && share == 0 {
		count, share = DefaultCapCount, DefaultCapShare
	}
	return max(count, int(float64(share*float64(existing))+rounding))
}

// rounding makes up for shares that no float64 is equal to: 29 % of 100 is 29.
const rounding = 1e-9

// Verdict says whether a plan may be carried out by itself, and if not, all the reasons why.
type Verdict struct {
	Auto bool
	Why  []string // each a clause: "2 instances would be terminated"
}

// Judge decides whether p may be approved without anybody's word. It is pure, and looks at the changes, the
// errors and the summary of p only.
//
// What needs a word under AutoSafe is what can't be taken back or what a guest notices: termination, rebuild,
// restart, stop, pause, evacuation, forgetting, and the loss of a volume. What the cap counts is what happens to
// instances that exist; creations, the continuation of what was approved, the mending of what was done behind our back
// and the moves that a drain needs are not counted, or no host could be emptied by editing its mode.
//
// A backup that is due, and the end of a resize that nobody has confirmed in time, need nobody's word, whatever the
// policy: the instance's block has that.
//
// A plan of which something can't be done may still be carried out as far as it goes; one with an error that
// blocks may not (Plan.Blocked).
func Judge(p *Plan, policy Policy) Verdict {
	var why []string
	if m := p.Blocked(); m != nil {
		why = append(why, m.Summary)
	}
	switch policy.Auto {
	case AutoAll:
	case AutoNone:
		if !p.Empty() && !p.onlyRoutine() {
			why = append(why, "nothing is applied by itself (auto_apply is none)")
		}
	default:
		why = append(why, unsafe(p)...)
	}
	of := p.Summary.Existing
	if limit, n := policy.Cap.Of(of), capped(p); n > limit && !policy.Cap.Off {
		why = append(why, fmt.Sprintf("%d of %d instances would change, and the cap is %d", n, of, limit))
	}
	switch limit, n, changed := policy.Cap.Of(of), volumes(p, ActDeleteVolume), capped(p); {
	case policy.Cap.Off:
	case n > limit:
		why = append(why, fmt.Sprintf("%d volumes would be deleted, and the cap is %d", n, limit))
	case n > 0 && changed <= limit && n+changed > limit:
		why = append(why, fmt.Sprintf("%s would change and %s be deleted, and the cap is %d",
			counted(changed, "instance", "instances"), counted(n, "volume", "volumes"), limit))
	}
	if n := ended(p); len(why) == 0 && n > 0 && n >= of {
		why = append(why, "no instance that there is would be left")
	}
	return Verdict{Auto: len(why) == 0, Why: why}
}

func (p *Plan) onlyRoutine() bool {
	return len(p.Cancel) == 0 && len(p.Changes) > 0 && !slices.ContainsFunc(p.Changes, func(ch Change) bool {
		return !ch.Routine()
	})
}

// Routine reports whether a change is what the spec asks for again and again, and no sign that anything is amiss.
func (ch *Change) Routine() bool {
	return ch.Action == ActBackup || ch.Action == ActPrecache || ch.Reason.Code == ReasonWindow
}

// ended counts the instances that a plan terminates or forgets. When it is all of them, that may be a slip, however few
// they are.
func ended(p *Plan) (n int) {
	for i := range p.Changes {
		if what := deedOf(&p.Changes[i]); what == beTerminated || what == beForgotten {
			n++
		}
	}
	return n
}

// unsafe lists what destroys, rebuilds, restarts or interrupts, one clause for each kind.
func unsafe(p *Plan) []string {
	counts := map[string]int{}
	for i := range p.Changes {
		if what := deedOf(&p.Changes[i]); what != "" {
			counts[what]++
		}
	}
	var why []string
	for _, what := range []string{beTerminated, beForgotten, beRebuilt, beEvacuated, beRestarted, beInterrupted} {
		if n := counts[what]; n > 0 {
			why = append(why, fmt.Sprintf("%s would be %s", counted(n, "instance", "instances"), what))
		}
	}
	if n := volumes(p, ActDeleteVolume); n > 0 {
		why = append(why, counted(n, "volume", "volumes")+" would be deleted")
	}
	if n := volumes(p, ActDetach); n > 0 {
		why = append(why, counted(n, "volume", "volumes")+" would be detached")
	}
	if names := successors(p); len(names) > 0 {
		why = append(why,
			joinNames(names, 4)+" would begin empty, though the trash has what was there (novaplan undelete)")
	}
	snapshots := 0
	for _, a := range p.Discard {
		if a.Kind() == "snapshot" { // shelved instances count as terminated
			snapshots++
		}
	}
	if snapshots > 0 {
		why = append(why, counted(snapshots, "snapshot", "snapshots")+" would be discarded")
	}
	return why
}

// volumes counts those to which a plan does something.
func volumes(p *Plan, what ChangeAction) (n int) {
	for i := range p.Changes {
		if p.Changes[i].Action == what {
			n++
		}
	}
	return n
}

// successors are new volumes and instances in whose place somebody may want what is in the trash.
func successors(p *Plan) (names []string) {
	for i := range p.Changes {
		if ch := &p.Changes[i]; ch.Reason.Code == ReasonSuccessor && ch.Action != ActContinue {
			names = append(names, string(ch.Address))
		}
	}
	return names
}

const (
	beTerminated  = "terminated"
	beForgotten   = "forgotten"
	beRebuilt     = "rebuilt"
	beEvacuated   = "started elsewhere"
	beRestarted   = "restarted"
	beInterrupted = "interrupted"
)

func deedOf(ch *Change) string {
	switch {
	case ch.Routine(), ch.Action == ActContinue: // which somebody has approved
		return ""
	case ch.Action == ActTerminate:
		return beTerminated
	case ch.Action == ActForget:
		return beForgotten
	case ch.Action == ActRebuild:
		return beRebuilt
	case ch.Action == ActEvacuate, ch.Action == ActAnew:
		return beEvacuated
	case ch.Action == ActRestart, ch.Action == ActReboot:
		return beRestarted
	case ch.Interrupts:
		return beInterrupted
	}
	return ""
}

// capped counts the instances that the cap is about, each once.
func capped(p *Plan) int {
	touched := map[spec.Address]bool{}
	for i := range p.Changes {
		if ch := &p.Changes[i]; ch.Address.Kind() == "instance" && underCap(ch) {
			touched[ch.Address] = true
		}
	}
	return len(touched)
}

func underCap(ch *Change) bool {
	if ch.Routine() {
		return false
	}
	switch ch.Action {
	case ActCreate, ActContinue, ActUpload, ActStart, ActResume:
		return false
	case ActMigrateLive, ActMigrateCold:
		serves := ch.Reason.Code == ReasonHostDrain || ch.Reason.Code == ReasonHop
		return !serves || ch.Interrupts
	}
	return ch.Interrupts || !strings.HasPrefix(ch.Reason.Code, foundPrefix)
}

// foundPrefix begins the codes of what was found behind our back.
const foundPrefix = "found-"
