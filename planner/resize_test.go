package planner

import (
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

func flavored(s *spec.Spec, flavors ...spec.Flavor) *spec.Spec {
	return edit(s, func(s *spec.Spec) { s.Flavors = append(append([]spec.Flavor{}, s.Flavors...), flavors...) })
}

// A flavor change takes one operation if the host has room, and otherwise two: a migration, then the resize.
func TestResize(t *testing.T) {
	larger := spec.Flavor{Address: "flavor.l", Name: "l", VCPUs: 2, RAM: 2048, Disk: 2048, Swap: 1024}
	for name, c := range map[string]struct {
		beside string // flavor of the other instance on the host
		to     spec.Flavor
		power  observed.Power
		edit   func(*spec.Instance)
		want   string // actions and what the line says, or the code of an error
	}{
		"where it is": {"", larger, observed.PowerRunning, nil,
			"resize !restart flavor small -> l, vcpus 1 -> 2, ram 1 -> 2 GiB, disk 1 -> 2 GiB, swap 0 -> 1 GiB"},
		"smaller": {"", spec.Flavor{Address: "flavor.s", VCPUs: 1, RAM: 512, Disk: 1024}, observed.PowerRunning, nil,
			"resize !restart flavor small -> s, ram 1024 -> 512 MiB"},
		"off": {"", larger, observed.PowerOff, func(in *spec.Instance) {
			in.State = spec.Stopped
		}, "resize update flavor small -> l"},
		"to be stopped": {"", larger, observed.PowerRunning, func(in *spec.Instance) {
			in.State = spec.Stopped
		}, "stop resize !stop  update flavor small -> l"},
		"no room": {"big", spec.Flavor{Address: "flavor.l", VCPUs: 1, RAM: 8192, Disk: 1024}, observed.PowerRunning, nil,
			"migrate resize live-migrate  !restart flavor small -> l, ram 1 -> 8 GiB"},
		"found off": {"big", spec.Flavor{Address: "flavor.l", VCPUs: 1, RAM: 8192, Disk: 1024}, observed.PowerOff, nil,
			"migrate resize start "},
		"no room at all": {"", spec.Flavor{Address: "flavor.l", VCPUs: 1, RAM: 32768, Disk: 1024}, observed.PowerRunning, nil,
			plan.CodeNoValidHost},
		"smaller disk": {"", spec.Flavor{Address: "flavor.l", VCPUs: 1, RAM: 2048, Disk: 512}, observed.PowerRunning, nil,
			plan.CodeSmallerDisk},
		"paused": {"", larger, observed.PowerPaused, func(in *spec.Instance) {
			in.State = spec.Paused
		}, plan.CodeTransition},
		"locked": {"", larger, observed.PowerRunning, func(in *spec.Instance) { in.Locked = "audit" }, plan.CodeLocked},
		"the same": {"", spec.Flavor{Address: "flavor.l", VCPUs: 1, RAM: 1024, Disk: 1024},
			observed.PowerRunning, nil, ""},
		"ignored": {"", larger, observed.PowerRunning, func(in *spec.Instance) {
			in.Lifecycle.IgnoreChanges = []string{"flavor"}
		}, ""},
		"too small by it": {"", spec.Flavor{Address: "flavor.l", VCPUs: 1, RAM: 256, Disk: 1024}, observed.PowerRunning, nil,
			plan.CodeFlavorTooSmall},
	} {
		t.Run(name, func(t *testing.T) {
			s := flavored(fleetSpec(2, inst("a", "small")), c.to)
			s.Images = []spec.Image{{Address: "image.i", Name: "i", Location: "/i", Format: "qcow2", MinRAM: 512}}
			s.Instances[0].Host = "host.h1"
			if c.beside != "" {
				s.Instances = append(s.Instances, inst("b", c.beside))
				s.Instances[1].Host = "host.h1"
			}
			w := newTestFleet(t, s)
			w.converge(s)
			a, _ := w.st.Instances.Get("instance.a")
			w.domain(a).Power = c.power
			s = edit(s, func(s *spec.Spec) {
				s.Instances[0].Host, s.Instances[0].Flavor = "", "flavor.l"
				if c.to.Address != "flavor.l" {
					s.Instances[0].Flavor = c.to.Address
				}
				if c.edit != nil {
					c.edit(&s.Instances[0])
				}
			})
			p := w.approve(s, plan.Options{})
			if got := describeResize(p); !strings.HasPrefix(got, c.want) || c.want == "" && len(p.Operations) > 0 {
				t.Errorf("got %q, want %q\n%+v %+v", got, c.want, p.Errors, p.Unplaced)
			}
			w.run()
			if len(p.Errors) == 0 && len(p.Unplaced) == 0 {
				w.checkConverged()
			}
		})
	}
}

// describeResize sums up a plan: its operations, then its lines, or the code of what it can't do.
func describeResize(p *plan.Plan) string {
	for _, m := range p.Errors {
		return m.Code
	}
	for _, u := range p.Unplaced {
		return u.Reason.Code
	}
	var parts []string
	for _, op := range p.Operations {
		parts = append(parts, string(op.Action))
	}
	for _, ch := range p.Changes {
		what := string(ch.Action)
		if ch.Interrupts {
			what = "!" + what
		}
		var diffs []string
		for _, a := range ch.Attributes {
			diffs = append(diffs, a.Name+" "+a.Old+" -> "+a.New)
		}
		parts = append(parts, what+" "+strings.Join(diffs, ", "))
	}
	return strings.Join(parts, " ")
}

// A guest with hot-plug headroom is resized live, provided that nothing shrinks and no device is added.
func TestGrowsWhileItRuns(t *testing.T) {
	for name, c := range map[string]struct {
		to   spec.Flavor
		edit func(*spec.Instance)
		hot  bool
	}{
		"more of everything": {spec.Flavor{VCPUs: 4, RAM: 2048, Disk: 2048}, nil, true},
		"a larger disk":      {spec.Flavor{VCPUs: 1, RAM: 1024, Disk: 2048}, nil, true},
		"too many vCPUs":     {spec.Flavor{VCPUs: 5, RAM: 1024, Disk: 1024}, nil, false},
		"too much memory":    {spec.Flavor{VCPUs: 1, RAM: 4096, Disk: 1024}, nil, false},
		"an odd piece":       {spec.Flavor{VCPUs: 1, RAM: 1100, Disk: 1024}, nil, false},
		"less memory":        {spec.Flavor{VCPUs: 2, RAM: 512, Disk: 1024}, nil, false},
		"a disk that is new": {spec.Flavor{VCPUs: 2, RAM: 1024, Disk: 1024, Swap: 1024}, nil, false},
		"with copies to go by": {spec.Flavor{VCPUs: 2, RAM: 1024, Disk: 1024}, func(in *spec.Instance) {
			in.Resize = &spec.Resize{Confirm: spec.ConfirmManual, Window: time.Hour}
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			c.to.Address = "flavor.to"
			s := flavored(fleetSpec(1, inst("a", "small")), c.to)
			w := newTestFleet(t, s)
			w.converge(s)
			a, _ := w.st.Instances.Get("instance.a")
			d := w.domain(a)
			d.MostVCPUs, d.MostMiB = 4, 2048
			p := w.approve(edit(s, func(s *spec.Spec) {
				s.Instances[0].Flavor = c.to.Address
				if c.edit != nil {
					c.edit(&s.Instances[0])
				}
			}), plan.Options{})
			if len(p.Operations) != 1 || (p.Operations[0].Kind == state.Hot) != c.hot ||
				p.Changes[0].Interrupts == c.hot {
				t.Errorf("planned %+v %+v", p.Operations, p.Changes)
			}
			w.run()
			w.checkConverged()
		})
	}
}

// Both sizes count during a resize, so that the host has room both to finish and to undo it.
func TestResizeCountsBothSizes(t *testing.T) {
	s := flavored(fleetSpec(1, inst("a", "small"), inst("b", "three")),
		spec.Flavor{Address: "flavor.ten", VCPUs: 1, RAM: 10240, Disk: 4096})
	w := newTestFleet(t, s)
	w.converge(s)
	p := w.approve(edit(s, func(s *spec.Spec) {
		s.Instances[0].Flavor, s.Instances[1].Flavor = "flavor.ten", "flavor.small"
	}), plan.Options{})
	for _, op := range p.Operations {
		if r := w.start(op.ID); r != nil {
			t.Fatal(r)
		}
	}
	h, _ := w.st.Hosts.Get("host.h1")
	if h.Used.MemoryMiB != 10240+3072 || h.Used.Instances != 2 ||
		w.st.PoolUsed("host.h1", state.Pool{Path: "/p", Shared: true}) != 4096+1024 {
		t.Errorf("used %+v", h.Used)
	}
	for _, op := range p.Operations {
		w.finish(op.ID)
	}
	if h, _ = w.st.Hosts.Get("host.h1"); h.Used.MemoryMiB != 10240+1024 {
		t.Errorf("used in the end %+v", h.Used)
	}
	w.checkConverged()
}

// Disks don't shrink when a resize fails after growing them. Their new size counts, and the old flavor is still
// accepted.
func TestFailedResizeKeepsItsDisk(t *testing.T) {
	s := flavored(fleetSpec(1, inst("a", "small")), spec.Flavor{Address: "flavor.l", VCPUs: 2, RAM: 2048, Disk: 4096})
	w := newTestFleet(t, s)
	w.converge(s)
	p := w.approve(edit(s, func(s *spec.Spec) { s.Instances[0].Flavor = "flavor.l" }), plan.Options{})
	id := p.Operations[0].ID
	w.start(id)
	w.must(state.Command{Step: &state.Step{Operation: id, Epoch: 1, Step: state.StepGrow}})
	w.must(state.Command{Finish: &state.Finish{Operation: id, Epoch: 1, Error: "no memory"}})
	in, _ := w.st.Instances.Get("instance.a")
	if in.Size != (state.Size{VCPUs: 1, MemoryMiB: 1024, DiskMiB: 4096}) || in.Flavor != "flavor.small" {
		t.Errorf("recorded %+v %s", in.Size, in.Flavor)
	}
	if got := describeResize(w.replan()); got != "resize !restart flavor small -> l, vcpus 1 -> 2, ram 1 -> 2 GiB, "+
		"disk 1 -> 4 GiB" {
		t.Errorf("the next try is %q", got)
	}
	w.converge(s)
}

// Five of a block are resized one at a time, as its update limit says.
func TestResizeOfABlockKeepsItsLimit(t *testing.T) {
	s := fleetSpec(3, many("web", "small", 5)...)
	w := newTestFleet(t, s)
	w.converge(s)
	p := w.approve(edit(s, func(s *spec.Spec) {
		for i := range s.Instances {
			s.Instances[i].Flavor = "flavor.two"
		}
	}), plan.Options{})
	if len(p.Operations) != 5 || p.Summary.Restart != 5 || p.Summary.Interrupt != 5 {
		t.Fatalf("%+v", p.Summary)
	}
	if r := w.start(p.Operations[0].ID); r != nil {
		t.Fatal(r)
	}
	if r := w.start(p.Operations[1].ID); r == nil || r.Code != state.LimitReached {
		t.Errorf("the second one begins beside the first: %v", r)
	}
	w.finish(p.Operations[0].ID)
	w.run()
	w.checkConverged()
}

// If one instance of a block fails to start with its new size, the others are left alone until the next apply.
func TestFailedResizeStopsTheRest(t *testing.T) {
	s := fleetSpec(3, many("web", "small", 3)...)
	w := newTestFleet(t, s)
	w.converge(s)
	p := w.approve(edit(s, func(s *spec.Spec) {
		for i := range s.Instances {
			s.Instances[i].Flavor = "flavor.two"
		}
	}), plan.Options{})
	w.start(p.Operations[0].ID)
	w.must(state.Command{
		Finish: &state.Finish{Operation: p.Operations[0].ID, Epoch: 1, Error: "it came up, and was crashed"},
	})
	if left, gone := w.pending(), w.inPhase(state.Cancelled); len(left) != 0 || len(gone) != 2 {
		t.Fatalf("%v are pending, %v cancelled", left, gone)
	}
	if p := w.replan(); len(p.Operations) != 3 {
		t.Errorf("the next plan has %d operations", len(p.Operations))
	}
}

// hotResizeFleet returns a fleet of one host with an instance that has hot-plug headroom.
func hotResizeFleet(t *testing.T, change func(*spec.Spec)) (*testFleet, *spec.Spec) {
	t.Helper()
	s := fleetSpec(1, inst("a", "small"))
	if change != nil {
		change(s)
	}
	w := newTestFleet(t, s)
	w.converge(s)
	in, _ := w.st.Instances.Get("instance.a")
	d := w.domain(in)
	d.MostVCPUs, d.MostMiB = 4, 4096
	return w, s
}

// A failed live resize isn't retried. The next plan restarts the guest instead, and says so.
func TestRestartsWhatRefusedToGrow(t *testing.T) {
	for name, step := range map[string]string{"refused": state.StepPlug, "not asked": ""} {
		t.Run(name, func(t *testing.T) {
			w, s := hotResizeFleet(t, nil)
			p := w.approve(edit(s, func(s *spec.Spec) { s.Instances[0].Flavor = "flavor.two" }), plan.Options{})
			id := p.Operations[0].ID
			w.must(state.Command{Start: &state.Start{Operation: id, Epoch: 1}})
			if step != "" {
				w.must(state.Command{Step: &state.Step{Operation: id, Epoch: 1, Step: step}})
			}
			w.must(state.Command{Finish: &state.Finish{Operation: id, Epoch: 1, Error: "no slot is free"}})
			in, _ := w.st.Instances.Get("instance.a")
			w.domain(in).Generation = in.Generation
			hot := step == ""
			if p := w.replan(); len(p.Operations) != 1 || (p.Operations[0].Kind == state.Hot) != hot ||
				p.Changes[0].Interrupts == hot {
				t.Errorf("planned %+v %+v", p.Operations, p.Changes)
			}
		})
	}
}

// Changing NIC rules or detaching a volume doesn't turn a live resize into a restart.
func TestGrowsDuringOtherWork(t *testing.T) {
	for name, change := range map[string]func(*spec.Spec){
		"a security group": func(s *spec.Spec) {
			s.SecurityGroups = []spec.SecurityGroup{{Address: "security_group.web"}}
			s.Instances[0].SecurityGroups = []spec.Address{"security_group.web"}
		},
		"a volume less": func(s *spec.Spec) { s.Instances[0].Attach = nil },
	} {
		t.Run(name, func(t *testing.T) {
			w, s := hotResizeFleet(t, func(s *spec.Spec) {
				s.Volumes = []spec.Volume{{Address: "volume.v", Name: "v", Size: 10}}
				s.Instances[0].Attach = []spec.Attach{{Volume: "volume.v"}}
			})
			p := w.approve(edit(s, func(s *spec.Spec) { s.Instances[0].Flavor = "flavor.two"; change(s) }), plan.Options{})
			if len(p.Operations) != 2 || p.Summary.Interrupt != 0 {
				t.Errorf("planned %+v %+v", p.Operations, p.Changes)
			}
			w.run()
			w.checkConverged()
		})
	}
}
