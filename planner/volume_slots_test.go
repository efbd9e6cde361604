package planner

import (
	"fmt"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// A running guest gets the volumes that it has room for, and the plan refuses the others.
func TestVolumesBeyondTheSlots(t *testing.T) {
	with := func(power spec.Power, attached ...int) *spec.Spec {
		return edit(fleetSpec(1, inst("a", "small")), func(s *spec.Spec) {
			s.Instances[0].State = power
			for n := range 4 {
				name := fmt.Sprint("v", n)
				s.Volumes = append(s.Volumes,
					spec.Volume{Address: spec.Address("volume." + name), Name: name, Size: 1, Pool: "pool.p"})
			}
			for _, n := range attached {
				s.Instances[0].Attach = append(s.Instances[0].Attach, spec.Attach{Volume: s.Volumes[n].Address})
			}
		})
	}
	w := newTestFleet(t, with(spec.Running, 3))
	w.converge(with(spec.Running, 3))
	in, _ := w.st.Instances.Get("instance.a")
	w.domain(in).MostVolumes = new(2)

	p := w.plan(with(spec.Running, 0, 1, 3), plan.Options{})
	if len(p.Errors) != 1 || !strings.Contains(p.Errors[0].Summary, "can't get volume.v1: it has room for 2 volumes") {
		t.Errorf("the errors are %+v", p.Errors)
	}
	for _, s := range []*spec.Spec{with(spec.Running, 0, 1), with(spec.Stopped, 0, 1, 2, 3)} {
		if p := w.plan(s, plan.Options{}); len(p.Errors) > 0 {
			t.Errorf("%v: %+v", s.Instances[0].Attach, p.Errors)
		}
	}
	in.Found = &state.Found{} // A reboot gives an adopted guest no slots.
	adopted := with(spec.Running, 0, 1, 3)
	adopted.Instances[0].Adopt = &spec.Adopt{UUID: in.UUID}
	text := fmt.Sprint(w.plan(adopted, plan.Options{}).Errors)
	if !strings.Contains(text, `state = "stopped"`) || strings.Contains(text, "reboot") {
		t.Errorf("an adopted guest: %s", text)
	}
}
