package render_test

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
)

func TestASeriesOfPlansSaysAWarningOnce(t *testing.T) {
	warned := wire.Plan{
		Warnings: []wire.Message{{Address: "instance.a", Summary: "it is stopped"}},
		Outdated: []wire.Outdated{{Address: "instance.b", Attributes: []string{"user_data"}}},
	}
	changed := warned
	changed.Changes = []wire.Change{{Address: "instance.a", Action: "update"}}
	o := render.Options{Said: &render.Said{}}
	for i, c := range []struct {
		plan              wire.Plan
		warning, outdated bool
	}{
		{warned, true, true}, {warned, false, false}, {changed, true, false}, {wire.Plan{}, false, false},
		{warned, true, true},
	} {
		var text strings.Builder
		if err := render.Plan(&text, &c.plan, o); err != nil {
			t.Fatal(err)
		}
		if strings.Contains(text.String(), "it is stopped") != c.warning ||
			strings.Contains(text.String(), "instance.b") != c.outdated {
			t.Errorf("plan %d: %s", i, &text)
		}
	}
}

func TestOnlyAStartNamesAnUnrelatedHostThatWasLeftOut(t *testing.T) {
	for action, want := range map[string]int{"stop": 0, "migrate": 0, "start": 1} {
		p := render.About([]string{"instance.a"}, &wire.Plan{
			Changes: []wire.Change{{Address: "instance.a", Action: action, From: "host.kvm1"}},
			LeftOut: []wire.LeftOut{{Address: "host.kvm3"}},
		})
		if len(p.LeftOut) != want {
			t.Errorf("%s leaves out %v", action, p.LeftOut)
		}
	}
}
