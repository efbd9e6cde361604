package planner

import (
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

var (
	titlePatch = spec.XMLEdit{Add: "/domain", XML: "<title>${a}</title>"}
	titleEdit  = observed.HandEdit{Path: "/domain/title", Found: titlePatch.XML, Patch: titlePatch}
	liveEdit   = observed.HandEdit{Path: "/domain/title", Found: titlePatch.XML, Patch: titlePatch, Live: true}
	tiedEdit   = observed.HandEdit{Path: "/domain/title", Found: titlePatch.XML, Patch: titlePatch, Tied: true}
	sizeEdit   = observed.HandEdit{Path: "/domain/maxMemory/@slots", Found: "32", Wanted: "16"}
)

func TestHandEditIsShownWithBothWays(t *testing.T) {
	w, s, in, d := singleInstance(t)
	d.Edits = []observed.HandEdit{titleEdit, sizeEdit}
	p := w.plan(s, plan.Options{})
	want := []plan.AttributeChange{
		{Name: "title", Old: titlePatch.XML, New: "(absent)"}, {Name: "maxMemory/@slots", Old: "32", New: "16"},
	}
	if len(p.Operations) != 1 || !plan.UndoesEdits(&p.Operations[0]) || !slices.Equal(p.Changes[0].Attributes, want) {
		t.Fatalf("got %+v", p.Changes)
	}
	for _, advice := range []string{`xml = "<title>$${a}</title>"`, "give it a flavor"} {
		if !strings.Contains(allThatIsSaid(p), advice) {
			t.Errorf("%s is missing from %s", advice, allThatIsSaid(p))
		}
	}
	if p := w.plan(s, plan.Options{Leave: []string{plan.ReasonFoundChanged}}); !p.Empty() || len(Difference(d, in)) != 1 {
		t.Errorf("left alone: %+v, %q", p.Changes, Difference(d, in))
	}

	d.Edits = []observed.HandEdit{titleEdit}
	p = w.plan(edit(s, func(s *spec.Spec) { s.Instances[0].XMLPatch = []spec.XMLEdit{titlePatch} }), plan.Options{})
	if len(p.Operations) != 1 || plan.UndoesEdits(&p.Operations[0]) || slices.Contains(codes(p.Warnings), plan.CodeHandEdit) {
		t.Errorf("with the patch: %+v", p.Changes)
	}

	d.Edits = []observed.HandEdit{{Path: "/domain/title", Live: true, Undone: true}}
	if p := w.plan(s, plan.Options{}); !p.Empty() || !slices.Contains(codes(p.Warnings), plan.CodeNextStart) {
		t.Errorf("undone: %+v, %+v", p.Changes, p.Warnings)
	}
}

func TestPlansSayWhatBecomesOfEdits(t *testing.T) {
	edits := []observed.HandEdit{titleEdit, liveEdit, tiedEdit, sizeEdit}
	for name, c := range map[string]struct {
		ask   plan.Ask
		edit  func(*spec.Instance)
		drops string // a letter for each of the edits
	}{
		"reboot":  {ask: plan.Ask{Action: plan.AskReboot, Hard: true}, drops: "nynn"},
		"live":    {ask: plan.Ask{Action: plan.AskMigrate}, drops: "nnnn"},
		"cold":    {ask: plan.Ask{Action: plan.AskMigrate, Cold: true}, drops: "nyyy"},
		"rebuild": {ask: plan.Ask{Action: plan.AskRebuild}, drops: "nyny"},
		"stop":    {edit: func(in *spec.Instance) { in.State = spec.Stopped }, drops: "nynn"},
		"shelve":  {edit: func(in *spec.Instance) { in.State = spec.Shelved }, drops: "yyyy"},
		"patch": {drops: "nnny", edit: func(in *spec.Instance) {
			in.XMLPatch = []spec.XMLEdit{{Remove: "/domain/devices/rng"}}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			for i, e := range edits {
				w, s, _, d := singleInstance(t)
				d.Edits = []observed.HandEdit{e}
				o := plan.Options{Leave: []string{plan.ReasonFoundChanged}}
				if c.edit != nil {
					s = edit(s, func(s *spec.Spec) { c.edit(&s.Instances[0]) })
				} else {
					c.ask.Instance = "instance.a"
					o.Asks = []plan.Ask{c.ask}
				}
				p := w.plan(s, o)
				drops := slices.ContainsFunc(p.Changes, func(ch plan.Change) bool { return ch.DropsEdits() })
				if len(p.Operations) == 0 || drops != (c.drops[i] == 'y') ||
					Judge(p, Policy{Auto: AutoAll}).Auto == drops {
					t.Errorf("%+v: got %+v, %s", e, p.Changes, allThatIsSaid(p))
				}
			}
		})
	}
}

func TestNewLimitsOfAVolumeDropOnlyItsOwnEdits(t *testing.T) {
	for serial, want := range map[string]bool{"data": true, "root": false} {
		s := fleetSpec(2, inst("a", "small"))
		s.Pools = []spec.Pool{{Address: "pool.p", Name: "p", Path: "/p", Shared: true}}
		s.Volumes = []spec.Volume{{Address: "volume.data", Name: "data", Size: 1024, Pool: "pool.p"}}
		s.Instances[0].Attach = []spec.Attach{{Volume: "volume.data"}}
		w := newTestFleet(t, s)
		w.converge(s)
		in, _ := w.st.Instances.Get("instance.a")
		w.domain(in).Edits = []observed.HandEdit{{Path: "/domain/devices/disk[serial='" + serial + "']/iotune", Live: true}}
		p := w.plan(edit(s, func(s *spec.Spec) { s.Volumes[0].IOTune.ReadIOPS = 9 }),
			plan.Options{Leave: []string{plan.ReasonFoundChanged}})
		drops := slices.ContainsFunc(p.Changes, func(ch plan.Change) bool { return ch.DropsEdits() })
		if len(p.Operations) == 0 || drops != want {
			t.Errorf("%s: got %+v, %s", serial, p.Changes, allThatIsSaid(p))
		}
	}
}

func TestAutostartOfABuiltGuest(t *testing.T) {
	w, s, _, d := singleInstance(t)
	d.Autostart = true
	if p := w.plan(s, plan.Options{}); len(p.Operations) != 1 ||
		p.Operations[0].Reason.Code != plan.ReasonFoundAutostart || !plan.KeepsDefinition(&p.Operations[0]) {
		t.Errorf("got %+v", p.Changes)
	}
	if got := Refreshes(w.st, w.obs); len(got) != 1 {
		t.Errorf("the record learns %+v", got)
	}
}
