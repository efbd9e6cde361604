package choice

import (
	"bytes"
	"iter"
	"testing"
)

// statesOf returns the forms that a copy can have. The content of each part is the copy's name.
func statesOf(name string) (all []State) {
	for _, variables := range [][]byte{nil, []byte(name)} {
		all = append(all, State{variables, nil, ""}, State{variables, []byte(name), "2.0"},
			State{variables, []byte(name), "1.2"})
	}
	return all
}

// allCopies yields every combination of the three copies.
func allCopies(yield func(Facts) bool) {
	for _, requested := range statesOf("requested") {
		for _, current := range statesOf("current") {
			for _, backup := range statesOf("backup") {
				if !yield(Facts{Requested: requested, Current: current, Backup: backup}) {
					return
				}
			}
		}
	}
}

// allFacts yields every combination of the facts that don't concern one part.
func allFacts(yield func(Facts) bool) {
	for f := range allCopies {
		for _, f.TPMVersion = range []string{"", "2.0"} {
			for f.Occasion = range Undo + 1 {
				for bits := range 1 << 5 {
					f.BackupIsNewer, f.CurrentIsFinal, f.CurrentIsFromHere = bits&1 != 0, bits&2 != 0, bits&4 != 0
					f.WasElsewhere, f.CannotUndo = bits&8 != 0, bits&16 != 0
					if !yield(f) {
						return
					}
				}
			}
		}
	}
}

// withAllParts yields f with every combination of the facts about one part.
func withAllParts(f Facts) iter.Seq[Facts] {
	contents := [][]byte{nil, []byte("own"), []byte("requested"), []byte("current"), []byte("backup")}
	return func(yield func(Facts) bool) {
		for _, f.Part = range []Part{Variables, TPM} {
			for _, f.OnHost = range contents {
				for bits := range 1 << 2 {
					f.Writing, f.Wrote = bits&1 != 0, bits&2 != 0
					if !yield(f) {
						return
					}
				}
			}
		}
	}
}

// outcome is a choice, and the content that the host has after its action.
type outcome struct {
	Facts
	Choice
	after []byte
}

func outcomeOf(f Facts) outcome {
	o := outcome{f, Choose(f), f.OnHost}
	if o.writes() {
		o.after = o.Given.Of(f.Part)
	}
	return o
}

func (o *outcome) writes() bool { return o.Action != Leave && o.Action != Accept }

func (o *outcome) endsWith(s State) bool { return bytes.Equal(o.after, s.Of(o.Part)) }

// canUse reports whether a copy has the part, in a form that the guest can take.
func (o *outcome) canUse(s State) bool {
	return s.Of(o.Part) != nil && (o.Part == Variables || s.TPMVersion == o.TPMVersion)
}

// overwrites reports whether something is lost from the host that the operation hasn't written itself.
func (o *outcome) overwrites() bool {
	return o.OnHost != nil && !o.Writing && !bytes.Equal(o.after, o.OnHost)
}

// isDue reports whether the operation goes forward, and has yet to give the part.
func (o *outcome) isDue() bool { return o.Occasion != Undo && !o.Wrote }

// usesCurrent reports whether the operation has no other copy than the record's.
func (o *outcome) usesCurrent() bool {
	return o.Requested.IsEmpty() && o.Occasion != Failover && o.Occasion != Undo
}

// Each rule holds for all outcomes to which it applies.
var rules = []struct {
	name           string
	applies, holds func(o *outcome) bool
}{
	{"a state is overwritten only if it is set aside, recorded for an undo, or older than a final copy",
		(*outcome).overwrites,
		func(o *outcome) bool {
			return o.Action == Displace || o.Standing == Replaced && !o.CannotUndo ||
				o.usesCurrent() && o.WasElsewhere && o.CurrentIsFinal
		}},
	{"only a request replaces the state of a guest that stays on its host",
		func(o *outcome) bool { return o.usesCurrent() && !o.WasElsewhere && o.Occasion != Return },
		func(o *outcome) bool { return !o.overwrites() }},
	{"a return keeps the state of the host on which the guest ran last",
		func(o *outcome) bool { return o.usesCurrent() && !o.WasElsewhere && o.CurrentIsFromHere },
		func(o *outcome) bool { return !o.overwrites() }},
	{"a return brings the final state from another host",
		func(o *outcome) bool {
			return o.Occasion == Return && o.usesCurrent() && o.isDue() && o.canUse(o.Current) &&
				o.CurrentIsFinal && !o.CurrentIsFromHere
		},
		func(o *outcome) bool { return o.endsWith(o.Current) }},
	{"the record's copy fills a missing part, completes a write, and follows the guest to another host",
		func(o *outcome) bool {
			return o.usesCurrent() && o.canUse(o.Current) &&
				(o.OnHost == nil || !o.Wrote && (o.Writing || o.WasElsewhere))
		},
		func(o *outcome) bool { return o.endsWith(o.Current) }},
	{"a restore takes the backup's state",
		func(o *outcome) bool {
			return o.isDue() && o.canUse(o.Requested) && (!o.CannotUndo || o.OnHost == nil || o.Occasion == Failover)
		},
		func(o *outcome) bool { return o.endsWith(o.Requested) }},
	{"a restore on the guest's host leaves a part that its backup lacks",
		func(o *outcome) bool {
			return !o.Requested.IsEmpty() && o.Occasion != Failover && !o.canUse(o.Requested)
		},
		func(o *outcome) bool { return o.Action == Leave }},
	{"a failover takes the newer of two copies",
		func(o *outcome) bool {
			return o.Occasion == Failover && o.isDue() && o.Requested.Of(o.Part) == nil &&
				o.canUse(o.Current) && o.canUse(o.Backup)
		},
		func(o *outcome) bool {
			return o.endsWith(o.Backup) == o.BackupIsNewer && o.endsWith(o.Current) != o.BackupIsNewer
		}},
	{"a failover takes the only copy",
		func(o *outcome) bool {
			return o.Occasion == Failover && o.isDue() && o.Requested.Of(o.Part) == nil &&
				(o.canUse(o.Current) && o.Backup.Of(o.Part) == nil || o.canUse(o.Backup) && o.Current.Of(o.Part) == nil)
		},
		func(o *outcome) bool { return o.after != nil && (o.endsWith(o.Current) || o.endsWith(o.Backup)) }},
	{"an undo returns the former state",
		func(o *outcome) bool { return o.Occasion == Undo && o.Writing && o.canUse(o.Requested) },
		func(o *outcome) bool { return o.Action == Write && o.endsWith(o.Requested) }},
	{"an undo leaves a part that wasn't written, or has no former state",
		func(o *outcome) bool { return o.Occasion == Undo && (!o.Writing || !o.canUse(o.Requested)) },
		func(o *outcome) bool { return o.Action == Leave }},
	{"a part is left once the guest may have run with it",
		func(o *outcome) bool { return o.Occasion != Undo && o.Wrote && o.OnHost != nil },
		func(o *outcome) bool { return o.Action == Leave }},
	{"a write has content, and suits the guest's TPM",
		(*outcome).writes,
		func(o *outcome) bool { return o.canUse(o.Given) }},
	{"only another state is set aside",
		func(o *outcome) bool { return o.Action == Displace },
		(*outcome).overwrites},
	{"a start that has nothing to mend commits nothing",
		func(o *outcome) bool {
			return o.Occasion == Boot && o.usesCurrent() && !o.WasElsewhere && o.OnHost != nil && !o.Writing
		},
		func(o *outcome) bool { return o.Action == Leave }},
	{"a start warns of a part that its host has lost",
		func(o *outcome) bool { return o.Occasion == Boot && o.usesCurrent() && !o.WasElsewhere && o.writes() },
		func(o *outcome) bool { return o.Action == Refill }},
	{"a run that follows a complete write writes nothing",
		func(o *outcome) bool { return o.Occasion != Undo && o.writes() },
		func(o *outcome) bool {
			next := o.Facts
			next.OnHost, next.Writing = o.after, true
			action := Choose(next).Action
			return action == Leave || action == Accept
		}},
}

func TestEveryInput(t *testing.T) {
	applied := make([]int, len(rules))
	var o outcome
	for facts := range allFacts {
		whole := Choose(facts)
		for f := range withAllParts(facts) {
			o = outcomeOf(f)
			if o.Standing != whole.Standing || !bytes.Equal(o.Given.Of(f.Part), whole.Given.Of(f.Part)) {
				t.Fatalf("the facts about a part have changed which copy counts: %+v", o)
			}
			for i, rule := range rules {
				if !rule.applies(&o) {
					continue
				}
				applied[i]++
				if !rule.holds(&o) {
					t.Fatalf("it is not true that %s: %+v", rule.name, o)
				}
			}
		}
	}
	for i, rule := range rules {
		if applied[i] == 0 {
			t.Errorf("no input tests that %s", rule.name)
		}
	}
}
