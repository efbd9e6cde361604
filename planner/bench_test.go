package planner

import (
	"fmt"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// benchSpec is a fleet of hosts with separate instance blocks of two flavors, in two zones.
func benchSpec(instances, hosts int) *spec.Spec {
	s := fleetSpec(hosts)
	s.Flavors[1].RAM, s.Flavors[1].VCPUs = 2048, 2
	s.Networks[0].CIDR, s.Networks[0].Gateway = "10.0.0.0/8", "10.0.0.1"
	for i := range s.Hosts {
		s.Hosts[i].Zone = s.Zones[i%2].Address
	}
	for i := range instances {
		in := inst(fmt.Sprintf("web%d", i), []string{"small", "big"}[i%2])
		in.Zone = s.Zones[i/2%2].Address
		s.Instances = append(s.Instances, in)
	}
	s.Scheduler.Ratios.RAM = 1.5
	return s
}

func BenchmarkCompute(b *testing.B) {
	for _, size := range [][2]int{{1_000, 100}, {10_000, 1_000}, {100_000, 10_000}} {
		s := benchSpec(size[0], size[1])
		name := fmt.Sprintf("%don%d", size[0], size[1])
		w := newTestFleet(b, s)
		b.Run("allnew/"+name, func(b *testing.B) {
			for b.Loop() {
				if p := w.plan(s, plan.Options{}); len(p.Operations) != size[0]+size[1] {
					b.Fatalf("%d operations, %v", len(p.Operations), p.Errors)
				}
			}
		})
		w.convergeInBulk(s)
		b.Run("nochange/"+name, func(b *testing.B) {
			for b.Loop() {
				if p := w.plan(s, plan.Options{}); !p.Empty() {
					b.Fatal("not empty")
				}
			}
		})
		changed := edit(s, func(s *spec.Spec) { s.Instances = append(s.Instances, inst("one", "small")) })
		b.Run("onechange/"+name, func(b *testing.B) {
			for b.Loop() {
				if p := w.plan(changed, plan.Options{}); len(p.Operations) != 1 {
					b.Fatalf("%d operations", len(p.Operations))
				}
			}
		})
		drained := edit(s, func(s *spec.Spec) { // one host in twenty
			for i := 0; i < size[1]; i += 20 {
				s.Hosts[i].Mode = spec.ModeDrain
			}
		})
		b.Run("drain/"+name, func(b *testing.B) {
			for b.Loop() {
				if p := w.plan(drained, plan.Options{}); p.Summary.Live == 0 || len(p.Errors) > 0 {
					b.Fatalf("%d live, %+v", p.Summary.Live, p.Errors)
				}
			}
		})
	}
}

// existingFleet returns a converged fleet whose instances have disks, as real ones do.
func existingFleet(b *testing.B, s *spec.Spec) *testFleet {
	w := newTestFleet(b, s)
	w.convergeInBulk(s)
	for address, in := range w.st.Instances.All() {
		built := *in
		built.Disks = []state.Disk{{Role: "root", Path: "/p/" + in.UUID + ".qcow2"}}
		w.st.Instances = w.st.Instances.With(address, &built)
		w.domain(in).Disks = []string{built.Disks[0].Path}
	}
	return w
}

// asList returns s with its instances as the elements of one block with count.
func asList(s *spec.Spec, label string) *spec.Spec {
	return edit(s, func(s *spec.Spec) {
		for i := range s.Instances {
			s.Instances[i].Address = spec.Address(fmt.Sprintf("instance.%s[%d]", label, i))
		}
	})
}

// BenchmarkWholeFleet plans changes that touch every host or instance. Their cost must grow linearly.
func BenchmarkWholeFleet(b *testing.B) {
	for _, hosts := range []int{100, 1_000} {
		b.Run(fmt.Sprintf("%don%d", 10*hosts, hosts), func(b *testing.B) {
			s := asList(benchSpec(10*hosts, hosts), "web")
			w := existingFleet(b, s)
			run := func(name string, s *spec.Spec, o plan.Options, ok func(*plan.Plan) bool) {
				b.Run(name, func(b *testing.B) {
					for b.Loop() {
						if p := w.plan(s, o); !ok(p) {
							b.Fatalf("%+v", p.Summary)
						}
					}
				})
			}
			run("destroy", s, plan.Options{Destroy: true}, func(p *plan.Plan) bool { return p.Summary.Terminate == 10*hosts })
			run("renamed", asList(s, "app"), plan.Options{}, func(p *plan.Plan) bool { return p.Blocked() != nil })
			larger := edit(s, func(s *spec.Spec) { s.Flavors[0].VCPUs++ })
			run("resized", larger, plan.Options{}, func(p *plan.Plan) bool { return p.Summary.Restart == 5*hosts })
			for _, h := range w.obs.Hosts {
				h.Reachable = false
			}
			run("unreachable", s, plan.Options{}, func(p *plan.Plan) bool { return p.Summary.Unseen == hosts })
		})
	}
}

// BenchmarkSmallEdit plans at most one change to 10,000 existing instances on 1,000 hosts, from a spec that shares no
// instance with the one in force.
func BenchmarkSmallEdit(b *testing.B) {
	edits := []struct {
		name       string
		operations int
		apply      func(*spec.Spec)
	}{
		{"none", 0, func(*spec.Spec) {}},
		{"add", 1, func(s *spec.Spec) { s.Instances = append(s.Instances, inst("one", "small")) }},
		{"remove", 1, func(s *spec.Spec) { s.Instances = s.Instances[:len(s.Instances)-1] }},
		{"resize", 1, func(s *spec.Spec) { s.Instances[5_000].Flavor = s.Flavors[1].Address }},
	}
	run := func(b *testing.B, s *spec.Spec) {
		w := existingFleet(b, s)
		for _, e := range edits {
			b.Run(e.name, func(b *testing.B) {
				edited := edit(s, e.apply)
				for b.Loop() {
					if p := w.plan(edited, plan.Options{}); len(p.Operations) != e.operations {
						b.Fatalf("%d operations, %v", len(p.Operations), p.Errors)
					}
				}
			})
		}
	}
	b.Run("blocks", func(b *testing.B) { run(b, benchSpec(10_000, 1_000)) })
	b.Run("list", func(b *testing.B) { run(b, asList(benchSpec(10_000, 1_000), "web")) })
}
