package planner

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// TestAGuestMovesWhereItCanRun: an existing instance never moves to a host that can't run it as created, and the plan
// says what the host lacks. New instances are created to suit the host.
func TestAGuestMovesWhereItCanRun(t *testing.T) {
	const rich = "rich"
	for name, test := range map[string]struct {
		poor func(*observed.Host) // makes h2 less capable than the others
		why  string
	}{
		"an older QEMU": {
			func(h *observed.Host) {
				h.Inventory.Machine, h.Inventory.Capabilities = "pc-q35-7.2", map[string]string{
					"hypervisor_version": "7002000",
				}
			},
			"compatibility: is a machine of type pc-q35-8.2, the host knows those up to 7.2",
		},
		"another CPU": {
			func(h *observed.Host) { h.LacksCPU = map[string]string{rich: "avx512f"} },
			"compatibility: has a CPU that the host can't give it: it lacks avx512f",
		},
		"no KVM": {
			func(h *observed.Host) { h.Inventory.VirtTypes = []string{"qemu"} },
			"compatibility: runs with kvm, the host has only qemu",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := fleetSpec(3, many("web", "small", 3)...)
			w := newTestFleet(t, s)
			for _, h := range w.obs.Hosts {
				h.Inventory.Machine, h.Inventory.Capabilities = "pc-q35-8.2", map[string]string{
					"hypervisor_version": "8002000",
				}
			}
			w.converge(s)
			for a, in := range w.st.Instances.All() {
				made := *in
				made.CPU = rich
				w.st.Instances = w.st.Instances.With(a, &made)
			}
			test.poor(w.obs.Hosts["host.h2"])
			w.recordHost("host.h2")
			leaving := w.on("host.h1")
			drained := drain(s, "h1", spec.ModeDrain)
			w.st = Propose(w.st, s, plan.Options{})
			e := Explain(Propose(w.st, drained, plan.Options{}), w.obs, w.now(), plan.Options{}, leaving)
			if e.Change == nil || e.Change.To != "host.h3" {
				t.Fatalf("%s: %+v", leaving, e.Change)
			}
			if said := rejections(e.Placement); !strings.Contains(said, "host.h2 "+test.why) {
				t.Errorf("explained with %s, want %s", said, test.why)
			}
			fresh := edit(drained, func(s *spec.Spec) {
				one := inst("one", "small")
				one.Host = "host.h2"
				s.Instances = append(s.Instances, one)
			})
			if p := w.plan(fresh, plan.Options{}); p.Summary.Create != 1 {
				t.Errorf("a new one isn't made there: %+v", p.Unplaced)
			}
		})
	}
}

// on returns an instance that is on the host.
func (w *testFleet) on(host spec.Address) spec.Address {
	for a, in := range w.st.Instances.All() {
		if in.Host == host {
			return spec.Address(a)
		}
	}
	w.t.Fatalf("nothing is on %s", host)
	return ""
}

func rejections(p *placement.Placement) string {
	var all []string
	for _, r := range p.Rejections {
		for _, h := range r.Reasons {
			all = append(all, string(h.Host)+" "+h.Message)
		}
	}
	return strings.Join(all, "; ")
}
