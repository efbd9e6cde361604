package render

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/phrase"
)

// writeSummary writes the last line. It always counts interrupted guests, and never claims that the fleet matches while
// a host is unobserved.
func (t *planText) writeSummary() {
	if len(t.p.Changes) > 0 {
		t.b.WriteByte('\n')
	}
	t.writeRollouts()
	t.writeSurvival(t.p.Survival)
	switch {
	case len(t.p.Waves) > 0 && !t.p.Blocked():
		t.writeWaves()
	case t.p.Empty():
		t.writeNoChanges()
	default:
		t.writeTotals()
	}
}

func (t *planText) writeTotals() {
	s := t.p.Summary
	var does, zero []string
	count := func(n int, did, none string) {
		if n > 0 {
			does = append(does, did)
		} else if none != "" {
			zero = append(zero, none)
		}
	}
	count(s.Create, Count(s.Create, "instance")+" to create", "")
	count(t.countAction("create-volume"), Count(t.countAction("create-volume"), "volume")+" to create", "")
	count(t.countAction("adopt"), fmt.Sprintf("%d to adopt", t.countAction("adopt")), "")
	count(s.Migrations(), fmt.Sprintf("%d to migrate%s", s.Migrations(), t.migrationKinds()), "0 to migrate")
	resizes, reboots := t.countResizes(), t.countAction("reboot")
	count(resizes, fmt.Sprintf("%d to resize", resizes), "")
	count(reboots, fmt.Sprintf("%d to reboot", reboots), "")
	count(s.Restart-resizes-reboots, fmt.Sprintf("%d to restart in place", s.Restart-resizes-reboots), "")
	count(t.countContinued(), fmt.Sprintf("%d to continue", t.countContinued()), "")
	count(t.countRenames(), fmt.Sprintf("%d to rename", t.countRenames()), "")
	scheduled := t.countScheduledSnapshots()
	count(t.countBackups()-scheduled, fmt.Sprintf("%d to back up", t.countBackups()-scheduled), "")
	count(scheduled, fmt.Sprintf("%d to snapshot", scheduled), "")
	count(s.Rebuild, fmt.Sprintf("%d to rebuild", s.Rebuild), "")
	count(t.countAction("check-ready"), fmt.Sprintf("%d to check", t.countAction("check-ready")), "")
	count(t.countChanged(), fmt.Sprintf("%d to change", t.countChanged()), "")
	count(s.Interrupt, "", "0 to interrupt")
	count(s.DeleteVolumes, Count(s.DeleteVolumes, "volume")+" to delete", "")
	none := "0 to terminate"
	if s.LostDisks > 0 {
		// "0 to terminate" would suggest that nothing is lost.
		none = ""
	}
	count(s.Terminate, fmt.Sprintf("%d to terminate", s.Terminate), none)
	edits := ""
	does = slices.DeleteFunc(does, func(text string) bool { return text == "" })
	if len(does) == 0 {
		does = append(does, t.fallbackSummary())
	} else if n := t.countBlockEdits(); n > 0 {
		edits = " Also records " + Count(n, "edited block") + "."
	}
	text := "Plan: " + strings.Join(does, ", ")
	if len(zero) > 0 {
		text += "; " + strings.Join(zero, ", ")
	}
	text += "."
	if s.Interrupt > 0 {
		text += " " + t.o.Palette.Warn("INTERRUPTS "+Count(s.Interrupt, "guest")+".")
	}
	if s.LostDisks > 0 {
		fate := " goes to the trash."
		if t.o.Purge {
			fate = " is deleted for good."
		}
		text += " " + t.o.Palette.Bad("DESTROYS "+Count(s.LostDisks, "disk")) + ": what is on " +
			phrase.Plural(s.LostDisks, "it", "them") + fate
	}
	t.line("%s", text+t.marks()+t.withdrawals()+t.estimate()+edits+LeftOut(t.p, t.o.Palette))
}

// LeftOut returns the sentence that ends a summary if hosts couldn't be read, with a space before it.
func LeftOut(p *wire.Plan, paint Palette) string {
	const most = 4
	if len(p.LeftOut) == 0 {
		return ""
	}
	var names []string
	for _, h := range p.LeftOut {
		names = append(names, h.Name)
	}
	list := phrase.List(names, most)
	return " " + paint.Warn("LEFT OUT "+Count(len(p.LeftOut), "host")) + " that couldn't be read: " + list + "."
}

// withdrawals counts the approved operations that the plan withdraws, because they have no rows. The summary of a plan
// without any row counts them already.
func (t *planText) withdrawals() string {
	if len(t.p.Cancel) == 0 || len(t.p.Changes) == 0 {
		return ""
	}
	return " " + t.o.Palette.Warn("WITHDRAWS "+Count(len(t.p.Cancel), "operation")) + " approved earlier."
}

// countRenames counts instances that only get another address.
func (t *planText) countRenames() int {
	n := 0
	for i := range t.p.Changes {
		if renamedFrom(&t.p.Changes[i]) != "" {
			n++
		}
	}
	return n
}

// countChanged counts the instances that change in place. Hosts are not included.
func (t *planText) countChanged() int {
	n := t.p.Summary.Change - t.countRenames() - t.countAction("adopt") - t.p.Summary.Rebuild -
		t.p.Summary.DeleteVolumes - t.countAction("create-volume") - t.countAction("check-ready")
	for i := range t.p.Changes {
		if kindOf(t.p.Changes[i].Address) == "host" && !t.p.Changes[i].IsBlockEdit() {
			n--
		}
	}
	return max(n, 0)
}

// countBlockEdits counts the edits of the spec that cause no work of their own.
func (t *planText) countBlockEdits() (n int) {
	for i := range t.p.Changes {
		if t.p.Changes[i].IsBlockEdit() {
			n++
		}
	}
	return n
}

// countContinued counts unfinished changes that were approved earlier.
func (t *planText) countContinued() int { return t.countAction("continue") }

func (t *planText) countScheduledSnapshots() (n int) {
	for i := range t.p.Changes {
		if isScheduledSnapshot(&t.p.Changes[i]) {
			n++
		}
	}
	return n
}

// countBackups counts the instances whose backups or scheduled snapshots are due.
func (t *planText) countBackups() int { return t.countAction("backup") }

// countResizes counts the restarts that are called resizes.
func (t *planText) countResizes() int {
	n := 0
	for i := range t.p.Changes {
		if isResize(&t.p.Changes[i]) {
			n++
		}
	}
	return n
}

func (t *planText) countAction(action string) int {
	n := 0
	for i := range t.p.Changes {
		if t.p.Changes[i].Action == action {
			n++
		}
	}
	return n
}

// fallbackSummary summarizes a plan that changes no instances.
func (t *planText) fallbackSummary() string {
	hosts, others := 0, 0
	for i := range t.p.Changes {
		if kindOf(t.p.Changes[i].Address) == "host" {
			hosts++
		} else {
			others++
		}
	}
	switch {
	case hosts > 0 && (others == 0 || t.countBlockEdits() == 0):
		return Count(hosts, "host") + " to change"
	case others > 0:
		return fmt.Sprintf("%d to change", hosts+others)
	}
	return Count(len(t.p.Operations)+len(t.p.Cancel), "operation") + " to finish or withdraw"
}

// migrationKinds counts migrations by kind: " (5 live, 1 cold)".
func (t *planText) migrationKinds() string {
	s := t.p.Summary
	var parts []string
	for _, k := range []struct {
		n    int
		word string
	}{{s.Live, "live"}, {s.Cold, "cold"}, {s.Evacuate, "evacuated"}} {
		if k.n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", k.n, k.word))
		}
	}
	return " (" + strings.Join(parts, ", ") + ")"
}

func (t *planText) estimate() string {
	s := t.p.Summary
	if s.Seconds == 0 {
		return ""
	}
	text := " About " + Duration(s.Seconds)
	if s.Migrations() > 1 && t.o.Parallel > 0 {
		text += fmt.Sprintf("; up to %d at a time", min(t.o.Parallel, s.Migrations()))
	}
	return text + "."
}

func (t *planText) writeNoChanges() {
	s := t.p.Summary
	switch {
	case t.p.Blocked():
		t.line("Nothing can be applied until the errors are fixed.")
	case t.p.Balance != nil:
		t.line("No changes: no worthwhile move was found.%s", LeftOut(t.p, t.o.Palette))
	case s.Unseen > 0 && s.Hosts > s.Unseen:
		others := "on the other host"
		if s.Hosts-s.Unseen > 1 {
			others = fmt.Sprintf("on the %d other hosts", s.Hosts-s.Unseen)
		}
		t.line("No changes %s.%s", others, LeftOut(t.p, t.o.Palette))
	case s.Unseen > 0:
		t.line("No host could be looked at: whether anything has to change is not known.")
	case t.p.Destroy:
		t.line("No changes. Nothing that was applied is left to terminate.")
	case len(t.p.LeftAsTheyAre()) > 0:
		t.line("No changes, but not every guest is as the spec says: see the warnings above (seen %s).",
			Ago(t.observationAge()))
	case t.o.Asked:
		t.line("No changes: nothing has to be done for that.")
	case t.o.Chosen:
		t.line("No changes to what was chosen with -target or -exclude (seen %s). The rest wasn't looked at.",
			Ago(t.observationAge()))
	case len(t.p.Outdated) > 0:
		t.line("No changes. Apart from the outdated guests, the fleet matches the spec (seen %s).",
			Ago(t.observationAge()))
	default:
		t.line("No changes. The fleet matches the spec (%s, %s, seen %s).",
			Count(s.Hosts, "host"), Count(s.Instances, "instance"), Ago(t.observationAge()))
	}
}
