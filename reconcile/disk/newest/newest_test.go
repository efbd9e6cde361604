package newest

import (
	"slices"
	"testing"
)

func allFacts() (all []Facts) {
	var sides []Side
	for _, d := range []Domain{Unread, Fenced, Absent, Off, Suspended, Active, Astray} {
		for _, w := range []Written{No, Yes, Maybe} {
			for flags := range 4 {
				sides = append(sides, Side{d, w, flags&1 != 0, flags&2 != 0})
			}
		}
	}
	for stage := Copying; stage <= Current; stage++ {
		for _, a := range sides {
			for _, b := range sides {
				all = append(all, Facts{stage, a, b})
			}
		}
	}
	return all
}

func is(s Side, domains ...Domain) bool { return slices.Contains(domains, s.Domain) }

// choice is an answer that keeps one side and drops the other.
type choice struct {
	stage         Stage
	answer        Answer
	kept, dropped Side
	idle          bool // The guest would be started on the kept side.
}

var harms = map[string]func(choice) bool{
	"a guest loses the disks that it uses": func(c choice) bool { return is(c.dropped, Active, Suspended) },
	"a guest may be started twice":         func(c choice) bool { return c.idle && is(c.dropped, Unread) },
	"a side is chosen unseen":              func(c choice) bool { return is(c.kept, Unread) },
	"a third set of files is ignored":      func(c choice) bool { return is(c.kept, Astray) || is(c.dropped, Astray) },
	"known writes are dropped":             func(c choice) bool { return c.idle && c.dropped.Written == Yes },
	"a guest gets a missing disk":          func(c choice) bool { return c.idle && c.kept.Missing },
	"a guest gets half a copy": func(c choice) bool {
		return c.idle && c.answer == New && c.stage == Copying
	},
	"a side that was in use is dropped for its silence": func(c choice) bool {
		return is(c.dropped, Unread) && (c.dropped.Written == Yes || c.dropped.Revived)
	},
	"the side that the operation let run is dropped without proof": func(c choice) bool {
		wasAllowed := c.answer == New && c.stage < Current || c.answer == Old && c.stage > Offered
		return c.idle && wasAllowed && c.dropped.Written != No
	},
	"a side that anybody could start is dropped without proof": func(c choice) bool {
		return c.idle && c.stage != Copying && (is(c.dropped, Off) || c.dropped.Revived) && c.dropped.Written != No
	},
	"the loss of the guest's own disk is hidden by an older copy": func(c choice) bool {
		own := c.answer == Old && c.stage == Current || c.answer == New && c.stage < Current && !is(c.dropped, Absent)
		return c.idle && own && c.dropped.Missing
	},
}

func TestNoChoiceDoesHarm(t *testing.T) {
	for harm, does := range harms {
		possible := false
		for _, f := range allFacts() {
			for _, c := range []choice{{f.Stage, Old, f.Old, f.New, false}, {f.Stage, New, f.New, f.Old, false}} {
				c.idle = !is(c.kept, Active, Suspended)
				possible = possible || does(c)
				if does(c) && Judge(f) == c.answer {
					t.Fatalf("%s: %+v gives %s", harm, f, c.answer)
				}
			}
		}
		if !possible {
			t.Errorf("no answer could show that %s", harm)
		}
	}
}

func TestBothIsSaidOnlyWithEvidence(t *testing.T) {
	for _, f := range allFacts() {
		for _, s := range []Side{f.Old, f.New} {
			if Judge(f) == Both && s.Written != Yes && !is(s, Active, Suspended) {
				t.Fatalf("%+v gives both", f)
			}
		}
	}
}

func TestFullKnowledgeGivesAnAnswer(t *testing.T) {
	isKnown := func(s Side) bool { return !is(s, Unread, Astray) && s.Written != Maybe && !s.Missing }
	for _, f := range allFacts() {
		if isKnown(f.Old) && isKnown(f.New) && f.Stage != Copying && Judge(f) == Unknown {
			t.Fatalf("%+v gives no answer", f)
		}
	}
}

// An operation acts on an answer by starting the guest there. A later run must then get the same answer.
func TestStartingTheChosenSideConfirmsIt(t *testing.T) {
	for _, f := range allFacts() {
		after := f
		if kept := map[Answer]*Side{Old: &after.Old, New: &after.New}[Judge(f)]; kept != nil {
			kept.Domain, kept.Written = Active, Yes
		}
		if Judge(after) != Judge(f) {
			t.Fatalf("%+v gives %s, and after the start %s", f, Judge(f), Judge(after))
		}
	}
}

func TestOrdinaryCourses(t *testing.T) {
	side := func(d Domain, w Written) Side { return Side{Domain: d, Written: w} }
	off, gone, dead := side(Off, No), side(Absent, No), side(Fenced, Maybe)
	deleted, written := Side{Domain: Absent, Written: No, Missing: true}, side(Off, Yes)
	for name, c := range map[string]struct {
		Facts
		want Answer
	}{
		"the copy is made":                    {Facts{Offered, off, off}, Old},
		"the source is being left":            {Facts{Switching, off, off}, New},
		"the source is deleted":               {Facts{Current, deleted, written}, New},
		"an undo has deleted the copy":        {Facts{Offered, off, deleted}, Old},
		"an outdated copy was deleted":        {Facts{Offered, side(Absent, Yes), deleted}, Old},
		"the copy and both domains have gone": {Facts{Offered, gone, deleted}, Unknown},
		"the destination dies in the copy":    {Facts{Copying, off, dead}, Old},
		"the destination dies after it":       {Facts{Offered, off, dead}, Old},
		"the source dies before the move":     {Facts{Offered, dead, off}, Old},
		"the source dies after it":            {Facts{Current, dead, off}, New},
		"the source is cut off after it":      {Facts{Current, side(Unread, Maybe), side(Active, Yes)}, New},
		"the guest has run on each":           {Facts{Offered, written, written}, Both},
	} {
		if got := Judge(c.Facts); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
