package planner

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

func TestLargeQueuesKeepARunningGuestFromQEMU11(t *testing.T) {
	for name, c := range map[string]struct {
		from, to, declared string
		stopped, refused   bool
	}{
		"affected":           {from: "10000013", to: "11001004", refused: true},
		"stopped":            {from: "10000013", to: "11001004", stopped: true},
		"older source":       {from: "10000012", to: "11001004"},
		"older destination":  {from: "10000013", to: "11000003"},
		"declared as mended": {from: "10000013", to: "11001004", declared: "false"},
		"declared as large":  {from: "7002022", to: "11001004", declared: "true", refused: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := fleetSpec(2, inst("one", "small"))
			s.Hosts[0].Capabilities = map[string]string{"hypervisor_version": c.from, "large_virtqueues": c.declared}
			s.Hosts[1].Capabilities = map[string]string{"hypervisor_version": c.to}
			if c.stopped {
				s.Instances[0].State = spec.Stopped
			}
			w := newTestFleet(t, s)
			w.converge(s)
			p := w.plan(drain(s, "h1", spec.ModeDrain), plan.Options{})
			if (len(p.Unplaced) > 0) != c.refused ||
				c.refused && !strings.Contains(p.Unplaced[0].Placement.Nearest.Message, "virtio queues") {
				t.Errorf("unplaced: %+v", p.Unplaced)
			}
		})
	}
}
