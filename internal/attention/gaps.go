package attention

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// addGaps lists what a plan finds unreached, unless another item already says why. It comes last.
func (f *finder) addGaps() {
	f.leaveGapsUndecided()
	listed := map[spec.Address][]*Item{}
	for _, item := range f.Items {
		listed[spec.Address(item.Subject)] = append(listed[spec.Address(item.Subject)], item)
	}
	gaps := slices.DeleteFunc(slices.Clone(f.Gaps), func(g drift.Gap) bool {
		isOutdated := f.State.Restoration.Lists(g.Address.Tenant()) // Its stack is listed as held.
		return mutant.HideGaps || isOutdated || f.isUnderWay(g.Address) || f.isListedAsLag(g)
	})
	staying := map[spec.Address][]drift.Gap{}
	for _, g := range gaps {
		if g.Drains != "" && !isRisk(g) {
			staying[g.Drains] = append(staying[g.Drains], g)
		}
	}
	for i := range f.State.Desired.Spec.Hosts {
		if host := f.State.Desired.Spec.Hosts[i].Address; len(staying[host]) > 0 {
			f.addDrain(host, staying[host])
		}
	}
	for _, g := range gaps {
		if isRisk(g) || g.Drains == "" && !f.addReason(g) && !slices.ContainsFunc(listed[g.Address], coversGap(g)) {
			f.addGap(cmp.Or(g.Address, "fleet"), describeGap(g), g)
		}
		if g.Drains != "" && g.Address.Tenant() != "" && g.Class == drift.Refused { // It can't see the host's item.
			f.add(keyOf(Unreached, g.Address, ""), describeGap(g), advisePlan).Audience = TenantOnly
		}
	}
}

// isRisk reports whether a gap is a missing protection. That may last long, so it has an item of its own, which neither
// hides its subject's other troubles nor is hidden by them.
func isRisk(g drift.Gap) bool {
	return g.Code == plan.CodeExposed || g.Code == plan.CodeUnenforced
}

// leaveGapsUndecided keeps an item from ending merely because its work is tried again, or its host is silent.
func (f *finder) leaveGapsUndecided() {
	f.isUnplanned = !f.HasPlan
	for op := range f.State.Open() {
		if !op.IsScheduledCopy() && !op.IsReleased() {
			f.leaveUndecided(op.Subject(), Unreached)
			f.leaveUndecided(op.From, Unreached)
		}
	}
	for i := range f.State.Desired.Spec.Hosts {
		host := f.State.Desired.Spec.Hosts[i].Address
		if o := f.Seen.Hosts[host]; o == nil || !o.Reachable {
			for _, a := range append(slices.Clip(f.State.Residents(host)), host) {
				f.leaveUndecided(a, Unreached)
			}
		}
	}
}

// isUnderWay reports whether a guest or volume is being worked on, or has been since its host was seen.
func (f *finder) isUnderWay(a spec.Address) bool {
	if op := f.State.Busy(a); op != nil {
		return !op.IsScheduledCopy() && a.Kind() != "host"
	}
	in, ok := f.State.Instances.Get(string(a))
	if !ok || f.Seen.Hosts[in.Host] == nil || !f.Seen.Hosts[in.Host].Reachable ||
		!f.worked[a].After(f.Seen.Hosts[in.Host].LastSeen) && !f.hasJustMoved(a) {
		return false
	}
	f.leaveUndecided(a, Unreached)
	f.leaveUndecided(in.Host, Unreached)
	return true
}

// gapLag is how long the drift controller may keep a gap that rests on an observation from before a migration.
const gapLag = 30 * time.Second

// hasJustMoved reports whether the gaps may still have a guest on the host that it has left.
func (f *finder) hasJustMoved(a spec.Address) bool {
	return !f.IsFresh && slices.ContainsFunc(f.State.EndedMigrations(a), func(op *state.Operation) bool {
		return op.Phase == state.Done && f.Now.Sub(op.Ended).Abs() < gapLag
	})
}

// coversGap returns a test for whether an item about the gap's subject already says what the gap would say.
func coversGap(g drift.Gap) func(*Item) bool {
	return func(item *Item) bool {
		switch item.Kind {
		case Frozen, DiskLost, HostSilent, Evacuation, NotReady:
			return item.Audience == Everybody && item.Severity != info
		case GuestDown, RolloutHalted, Fencing, StorageMissing, BackupFailing, Drift:
			return g.Class == drift.Left
		}
		return false
	}
}

// addReason completes the item of a guest that is down because the planner can't bring it up, and reports whether
// there is one.
func (f *finder) addReason(g drift.Gap) bool {
	item := f.byKey[keyOf(GuestDown, g.Address, "")]
	if item == nil || item.Severity == info || g.Class == drift.Left {
		return false
	}
	isNews := !item.hasReason && g.Code != plan.CodeIOError // The item tells of that itself.
	if isNews && (g.Class != drift.Undone || g.Tries.Withdrawn || g.Tries.N > 0) {
		item.Problem, item.hasReason = item.Problem+": "+describeGap(g), true
	}
	return true
}

// addDrain lists a draining host with the guests that don't leave it, and the first reason.
func (f *finder) addDrain(host spec.Address, staying []drift.Gap) {
	var guests []spec.Address
	for _, g := range staying {
		guests = append(guests, g.Address)
	}
	slices.Sort(guests)
	first := staying[0]
	f.addGap(host, fmt.Sprintf("it isn't drained, and still has %s; %s: %s",
		listSome(slices.Compact(guests)), first.Address, first.Problem), first)
}

func (f *finder) addGap(subject spec.Address, problem string, g drift.Gap) {
	var part string
	if isRisk(g) {
		part = g.Code
	}
	item := f.add(keyOf(Unreached, subject, part), problem, adviseOnGap(g))
	if g.Class != drift.Undone || g.Tries.Withdrawn {
		return
	}
	switch policy := drift.PolicyOf(f.State.Settings, drift.Unfinished); {
	case policy == state.DriftIgnore:
		item.Severity = info
	case f.Drift == nil || policy != state.DriftMend:
	case g.Tries.N > 0:
		item.Remedy = "mend the cause; `novaplan apply` then tries it again at once"
	case drift.HasWorkBesideBackups(f.State):
		item.Severity, item.Remedy = info, "wait; it is planned again when the open operations have ended"
	}
}

// describeGap returns a gap's problem as its subject's stack may see it.
func describeGap(g drift.Gap) string {
	switch {
	case g.Address.Tenant() == "":
	case g.Code == plan.CodeScheduler:
		return "the fleet's scheduler failed"
	case g.Code == plan.CodeAddressTaken: // If the address were a host's, its redaction would tell whose.
		return "it doesn't get an address that its block asks for"
	}
	return g.Problem
}

// maxAdviceLines is the most of the planner's advice that an item repeats.
const maxAdviceLines = 2

func adviseOnGap(g drift.Gap) string {
	isIndented := func(line string) bool { return strings.HasPrefix(line, " ") }
	switch {
	case g.Class == drift.Undone && g.Tries.Withdrawn:
		return "`novaplan apply` does it after all; otherwise take its edit back"
	case g.Class == drift.Undone:
		return "`novaplan apply` does it"
	case g.Code == plan.CodeNoValidHost && g.Class == drift.Unplaced:
		return "add a host, make room, or change what is asked for; `novaplan plan` shows more"
	case g.Address.Tenant() != "", // The advice was written for the fleet's operators.
		len(g.Advice) == 0, len(g.Advice) > maxAdviceLines, slices.ContainsFunc(g.Advice, isIndented):
		return advisePlan
	}
	return strings.Join(g.Advice, " ")
}
