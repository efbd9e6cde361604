package planner

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// sized returns a spec with hosts of 16 GiB. The word "a:4@1" is a guest with 4 GiB that is pinned to h1; "a:4" is
// free, and "h1" drains that host.
func sized(hosts int, words string) *spec.Spec {
	s := fleetSpec(hosts)
	s.Groups = []spec.ServerGroup{{Address: "server_group.g", Name: "g", Policy: spec.AntiAffinity}}
	for gib := 1; gib <= 16; gib++ {
		name := fmt.Sprint("m", gib)
		s.Flavors = append(s.Flavors, spec.Flavor{
			Address: spec.NewAddress("flavor", name), Name: name, VCPUs: 1, RAM: spec.MiB(gib << 10), Disk: 1024,
		})
	}
	for word := range strings.FieldsSeq(words) {
		name, rest, isGuest := strings.Cut(word, ":")
		if !isGuest {
			s = drain(s, name, spec.ModeDrain)
			continue
		}
		gib, pin, _ := strings.Cut(rest, "@")
		in := inst(name, "m"+gib)
		in.Metadata = map[string]string{"n": name}
		if n, err := strconv.Atoi(pin); err == nil {
			in.Host = s.Hosts[n-1].Address
		}
		s.Instances = append(s.Instances, in)
	}
	return s
}

// withVolumes gives the guests the volumes with these names, in order; "" is none.
func withVolumes(s *spec.Spec, size spec.MiB, names ...string) {
	s.Volumes = []spec.Volume{
		{Address: "volume.v", Name: "v", Size: size, Pool: "pool.p"},
		{Address: "volume.w", Name: "w", Size: 50, Pool: "pool.p"},
	}
	for i, name := range names {
		if name != "" {
			s.Instances[i].Attach = []spec.Attach{{Volume: spec.NewAddress("volume", name)}}
		}
	}
}

// Each edit has a valid end, and one apply reaches it in an order that the record accepts.
func TestOneEditTakesOneApply(t *testing.T) {
	type specs func(before, after *spec.Spec)
	for name, c := range map[string]struct {
		hosts         int
		before, after string
		more          specs
		saved         bool // a was saved by hand
	}{
		"shrinks for its drain":         {2, "a:12@1 b:8@2", "a:8 b:8 h1", nil, false},
		"shrinks for its new pin":       {2, "a:12@1 b:8@2", "a:8@2 b:8@2", nil, false},
		"shrinks for another's drain":   {2, "a:8@1 b:12@2", "a:8 b:8 h1", nil, false},
		"shrinks for a joint drain":     {2, "a:8@1 b:4@1 c:8@2", "a:4 b:4 c:8 h1", nil, false},
		"shrinks for a new guest":       {1, "a:12", "a:8 b:8", nil, false},
		"shrinks for one that grows":    {1, "a:4 b:12", "a:12 b:4", nil, false},
		"shrinks for a swap":            {2, "a:12@1 b:12@2", "a:8@2 b:8@1", nil, false},
		"shrinks, and another grows in": {2, "a:4@1 b:12@2", "a:8 b:8 h1", nil, false},
		"shrinks and stops for its drain": {2, "a:12@1 b:8@2", "a:8 b:8 h1",
			func(_, s *spec.Spec) { s.Instances[0].State = spec.Stopped }, false},
		"goes for a new guest":     {1, "a:12", "b:11", nil, false},
		"goes for one that grows":  {1, "a:4 b:12", "a:12", nil, false},
		"goes for a drain":         {2, "a:8@1 b:12@2", "a:8 h1", nil, false},
		"moves for one that grows": {2, "a:4@1 b:12@1", "a:12@1 b:12@2", nil, false},
		"swap of pins":             {2, "a:4@1 b:4@2", "a:4@2 b:4@1", nil, false},
		"swap of full hosts":       {3, "a:12@1 b:12@2", "a:12@2 b:12@1", nil, false},
		"undrained for a drain":    {2, "a:4@1 h2", "a:4 h1", nil, false},
		"added for a drain": {2, "a:4@1", "a:4 h1",
			func(s, _ *spec.Spec) { s.Hosts = s.Hosts[:1] }, false},
		"leaves its group for a drain": {2, "a:4@1 b:4@2", "a:4 b:4 h1", func(before, after *spec.Spec) {
			before.Instances[0].Group, before.Instances[1].Group = "server_group.g", "server_group.g"
			after.Instances[1].Group = "server_group.g"
		}, false},
		"a volume is handed on": {2, "a:4@1 b:4@2", "a:4@1 b:4@2", func(before, after *spec.Spec) {
			withVolumes(before, 100, "v")
			withVolumes(after, 100, "", "v")
		}, false},
		"volumes are swapped": {2, "a:4@1 b:4@2", "a:4@1 b:4@2", func(before, after *spec.Spec) {
			withVolumes(before, 100, "v", "w")
			withVolumes(after, 100, "w", "v")
		}, false},
		"a volume goes to a new guest": {2, "a:4@1", "a:4@1 b:2@2", func(before, after *spec.Spec) {
			withVolumes(before, 100, "v")
			withVolumes(after, 100, "", "v")
		}, false},
		"a volume is inherited": {2, "a:4@1 b:2@2", "b:2@2", func(before, after *spec.Spec) {
			withVolumes(before, 100, "v")
			withVolumes(after, 100, "v")
		}, false},
		"a volume grows in a drain": {2, "a:4@1", "a:4 h1", func(before, after *spec.Spec) {
			withVolumes(before, 100, "v")
			withVolumes(after, 200, "v")
		}, false},
		"saved, and drained":          {2, "a:4@1", "a:4 h1", nil, true},
		"saved, and resized":          {1, "a:4", "a:8", nil, true},
		"saved, shrinks for a drain":  {2, "a:12@1 b:8@2", "a:8 b:8 h1", nil, true},
		"saved, and gets another NIC": {1, "a:4", "a:4", func(_, s *spec.Spec) { s.Instances[0].NICs = nil }, true},
	} {
		t.Run(name, func(t *testing.T) {
			before, after := sized(c.hosts, c.before), sized(c.hosts, c.after)
			w := newTestFleet(t, after)
			if c.more != nil {
				c.more(before, after)
			}
			w.converge(before)
			if in, _ := w.st.Instances.Get("instance.a"); c.saved {
				w.domain(in).Power = observed.PowerSaved
			}
			p := w.approve(after, plan.Options{})
			if len(p.Errors)+len(p.Unplaced) > 0 {
				t.Fatalf("errors %+v, unplaced %+v", p.Errors, p.Unplaced)
			}
			w.recordHost(after.Hosts[c.hosts-1].Address) // It may be new.
			if c.saved && p.Operations[0].Action != state.StartUp {
				t.Errorf("it isn't resumed first: %+v", p.Operations)
			}
			w.runEagerly(neverFails)
			w.checkConverged()
		})
	}
}

func TestVolumeStaysUntilItsNextGuestCanHaveIt(t *testing.T) {
	for says, words := range map[string]string{
		"instance.a keeps volume.v": "b:2 a:4", "instance.a is not terminated": "b:2",
	} {
		before, after := sized(1, "b:2 a:4"), sized(1, words)
		withVolumes(before, 100, "", "v")
		withVolumes(after, 100, "v")
		w := newTestFleet(t, before)
		w.converge(before)
		p := w.plan(after, plan.Options{Target: []spec.Address{"instance.a"}})
		if !strings.Contains(messageText(p.Warnings, plan.CodeVolume), "nobody will have volume.v") {
			t.Errorf("with a target: %+v", p.Warnings)
		}
		p = w.approve(edit(after, func(s *spec.Spec) { s.Instances[0].Locked = "audit" }), plan.Options{})
		if text := messageText(p.Errors, plan.CodeVolume); len(p.Operations) > 0 || !strings.HasPrefix(text, says) {
			t.Errorf("%s: %+v", text, p.Operations)
		}
		w.converge(after)
	}
}

func TestPausedGuestIsResumedAndResizedAtOnce(t *testing.T) {
	w := newTestFleet(t, sized(1, ""))
	w.converge(edit(sized(1, "a:4"), func(s *spec.Spec) { s.Instances[0].State = spec.Paused }))
	w.converge(sized(1, "a:8"))
}

// A guest without a domain comes back as it was, and the plan says that its new address takes a second apply.
func TestPlanSaysWhatIsLeftToTheNextApply(t *testing.T) {
	for name, leave := range map[string]func(*testFleet){
		"missing":      func(w *testFleet) { w.drop(w.at("instance.a"), w.uuidOf("instance.a")) },
		"in the trash": func(w *testFleet) { w.converge(addressed("")) },
		"shelved": func(w *testFleet) {
			w.converge(edit(addressed("a=10"), func(s *spec.Spec) { s.Instances[0].State = spec.Shelved }))
		},
	} {
		w := withDisks(t, addressed("a=10"))
		leave(w)
		if p := w.approve(addressed("a=11"), plan.Options{}); !strings.Contains(fmt.Sprint(p.Changes), "for the next apply") {
			t.Errorf("%s: %+v", name, p.Changes)
		}
		w.run()
		w.converge(addressed("a=11"))
	}
}

func TestGuestMovesBeforeItShrinksIfThatFits(t *testing.T) {
	w := newTestFleet(t, sized(2, ""))
	w.converge(sized(2, "a:12@1 b:1@2"))
	if p := w.converge(sized(2, "a:8 b:1 h1")); p.Operations[0].Action != state.Migrate {
		t.Errorf("%+v", p.Operations)
	}
}

func TestFailedShrinkMovesNothing(t *testing.T) {
	w := newTestFleet(t, sized(2, ""))
	w.converge(sized(2, "a:8@1 b:12@2"))
	w.approve(sized(2, "a:8 b:8 h1"), plan.Options{})
	if w.runEagerly(0); w.at("instance.a") != "host.h1" {
		t.Error("it has moved to a full host")
	}
	w.converge(sized(2, "a:8 b:8 h1"))
}

func TestPausedGuestIsRedefinedBeforeItIsResumed(t *testing.T) {
	w, s := newTestFleet(t, sized(1, "")), sized(1, "a:4")
	w.converge(edit(s, func(s *spec.Spec) { s.Instances[0].State = spec.Paused }))
	s.Instances[0].XMLPatch = []spec.XMLEdit{{Remove: "/domain/devices/rng"}}
	ops := w.approve(s, plan.Options{}).Operations
	if len(ops) != 2 || ops[0].Action != state.Redefine || !slices.Contains(ops[1].After, ops[0].ID) {
		t.Errorf("%+v", ops)
	}
}

// A restored record can have a volume twice: for a guest that is gone, and for its successor that a takeover has found.
func TestGuestIsTerminatedIfItsHeirHasTheVolumeAlready(t *testing.T) {
	before, after := sized(1, "b:2 a:4"), sized(1, "b:2")
	withVolumes(before, 100, "", "v")
	withVolumes(after, 100, "v")
	w := newTestFleet(t, before)
	w.converge(before)
	a, _ := w.st.Instances.Get("instance.a")
	b, _ := w.st.Instances.Get("instance.b")
	heir := *b
	heir.Disks = append(slices.Clip(b.Disks), a.AttachedVolumes()...)
	w.st.Instances = w.st.Instances.With("instance.b", &heir)
	if p := w.plan(after, plan.Options{}); messageText(p.Errors, plan.CodeVolume) != "" || p.Summary.Terminate != 1 {
		t.Errorf("errors %+v, changes %+v", p.Errors, p.Changes)
	}
}
