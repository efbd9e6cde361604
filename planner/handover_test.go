package planner

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// addressed returns a spec with a guest for each word. In "a=10,11,m3,v4", a has 10.0.0.10, the extra address
// 10.0.0.11, a MAC that ends in 3 and fd00::4. "a=" has an assigned address, and "a" has no NIC.
func addressed(words string) *spec.Spec {
	s := fleetSpec(2)
	s.Networks[0].IPv6CIDR, s.Networks[0].IPv6Gateway = "fd00::/64", "fd00::1"
	for word := range strings.FieldsSeq(words) {
		name, list, hasNIC := strings.Cut(word, "=")
		in := inst(name, "small")
		in.Metadata, in.TrashRetention = map[string]string{"n": name}, spec.DefaultTrashRetention
		nic := &in.NICs[0]
		for one := range strings.SplitSeq(list, ",") {
			switch {
			case one == "":
			case one[0] == 'm':
				nic.MAC = "52:54:00:00:00:0" + one[1:]
			case one[0] == 'v':
				nic.FixedIPv6 = "fd00::" + one[1:]
			case nic.FixedIP == "":
				nic.FixedIP = "10.0.0." + one
			default:
				nic.ExtraIPs = append(nic.ExtraIPs, "10.0.0."+one)
			}
		}
		if !hasNIC {
			in.NICs = nil
		}
		s.Instances = append(s.Instances, in)
	}
	return s
}

// checkUnique fails if two instances have one address, counting those that running operations give them.
func (w *testFleet) checkUnique() {
	w.t.Helper()
	holders := map[string]spec.Address{}
	note := func(in *state.Instance) {
		for _, n := range in.NICs {
			if n.IP == "" {
				w.t.Fatalf("%s has no address, so its filter passes any", in.Address)
			}
			for _, what := range slices.AppendSeq([]string{n.MAC}, n.IPs) {
				if other := holders[what]; other != "" && other != in.Address {
					w.t.Fatalf("%s and %s have %s", other, in.Address, what)
				}
				holders[what] = in.Address
			}
		}
	}
	for _, in := range w.st.Instances.All() {
		note(in)
	}
	for op := range w.st.Open() {
		if op.Phase == state.Running && op.Action == state.Rewire {
			note(op.Build)
		}
	}
}

// runEagerly starts all operations that the record lets start, before it finishes one. The operation that ends as
// number failing fails. It returns how many have ended.
func (w *testFleet) runEagerly(failing int) (ended int) {
	w.t.Helper()
	for ; ; ended++ {
		if p := w.replan(); ended <= failing && (len(p.Cancel)+len(p.Operations)+len(p.Errors)+len(p.Unplaced) > 0) {
			w.t.Fatalf("after %d operations, a plan disturbs the rest: %+v", ended, p)
		}
		for _, id := range slices.Backward(w.pending()) {
			if r := w.start(id); r != nil && r.Code != state.NotReady && r.Code != state.LimitReached {
				w.t.Fatalf("%s can't start: %+v", id, r)
			}
		}
		w.checkUnique()
		running := w.inPhase(state.Running)
		if len(running) == 0 {
			return ended
		}
		if id := running[len(running)-1]; ended == failing {
			w.must(state.Command{Finish: &state.Finish{Operation: id, Epoch: 1, Error: "no login"}})
		} else {
			w.finish(id)
		}
	}
}

const neverFails = 1000

// One apply passes addresses on. Whichever operation fails, no two guests share one, and the next apply ends it.
func TestAddressesAreHandedOnInOneApply(t *testing.T) {
	for name, c := range map[string]struct {
		before, after string
		operations    int
	}{
		"to a running guest":      {"a=10 b=11", "a=12 b=10", 2},
		"to an earlier one":       {"a=10 b=11", "a=11 b=12", 2},
		"to a new guest":          {"a=10", "a=12 b=10", 2},
		"an assigned address":     {"a= b=11", "a=12 b=2", 2},
		"from one without a NIC":  {"a=10 b=11", "a b=10", 2},
		"from a removed guest":    {"a=10 b=11,12", "b=10,12", 2},
		"an extra address":        {"a=10,50 b=11", "a=10 b=11,50", 2},
		"a chain":                 {"a=10 b=11 c=12", "a=11 b=12 c=13 d=10", 4},
		"a swap":                  {"a=10 b=11", "a=11 b=10", 3},
		"a rotation":              {"a=10 b=11 c=12", "a=11 b=12 c=10", 4},
		"a swap with a tail":      {"a=10,50 b=11", "a=11 b=10 c=50", 4},
		"a swap of extras":        {"a=10,50 b=11,51", "a=10,51 b=11,50", 3},
		"a swap in IPv6":          {"a=v10 b=v11", "a=v11 b=v10", 3},
		"a MAC":                   {"a=m1 b=m2", "a=m3 b=m1", 2},
		"a MAC to a new guest":    {"a=m1", "a=m3 b=m1", 2},
		"a swap of MACs and IPs":  {"a=10,m1 b=11,m2", "a=11,m2 b=10,m1", 3},
		"two swaps with one of 3": {"a=10,50 b=11 c=12", "a=11,12 b=10 c=50", 5},
	} {
		for failing := range c.operations + 1 {
			t.Run(fmt.Sprint(name, "/", failing), func(t *testing.T) {
				w, after := newTestFleet(t, addressed(c.before)), addressed(c.after)
				w.converge(addressed(c.before))
				p := w.approve(after, plan.Options{})
				if len(p.Errors) > 0 || len(p.Operations) != c.operations ||
					messageText(p.Warnings, plan.CodeAddressTaken) != "" {
					t.Fatalf("%+v", p)
				}
				if w.runEagerly(failing); failing < c.operations {
					w.approve(after, plan.Options{})
					w.runEagerly(-1)
				}
				w.checkConverged()
			})
		}
	}
}

func TestAddressPassesBetweenBlocksOfOneWire(t *testing.T) {
	with := func(words string) *spec.Spec {
		s := addressed(words)
		s.Networks = append(s.Networks, s.Networks[0])
		s.Networks[1].Address, s.Instances[1].NICs[0].Network = "network.twin", "network.twin"
		return s
	}
	w := newTestFleet(t, with("a=10 b=11"))
	w.converge(with("a=10 b=11"))
	p := w.approve(with("a=11 b=10"), plan.Options{})
	if text := messageText(append(p.Errors, p.Warnings...), plan.CodeAddressTaken); text != "" {
		t.Fatal(text)
	}
	w.runEagerly(neverFails)
	w.checkConverged()
}

// If one half can't be done, nothing that hangs together with it is. Once the obstacle is gone, one apply does it all.
func TestHandoverIsAllOrNothing(t *testing.T) {
	lock := func(i int) func(*testFleet, *spec.Spec, *plan.Options) {
		return func(_ *testFleet, s *spec.Spec, _ *plan.Options) { s.Instances[i].Locked = "audit" }
	}
	for name, c := range map[string]struct {
		before, after string
		hinder        func(*testFleet, *spec.Spec, *plan.Options)
		says          string
	}{
		"locked receiver":    {"a=10 b=11", "a=12 b=10", lock(1), "nobody would have 10.0.0.10"},
		"locked giver":       {"a=10 b=11", "a=12 b=10", lock(0), "instance.a is refused or left out, so it keeps"},
		"locked, and new":    {"a=10", "a=12 b=10", lock(0), "instance.b is not created"},
		"removed giver":      {"a=10 b=11,12", "b=10,12", lock(0), "instance.a is not terminated"},
		"the end of a chain": {"a=10 b=11 c=12", "a=9 b=10 c=11", lock(2), "instance.c is refused"},
		"one of a rotation":  {"a=10 b=11 c=12", "a=11 b=12 c=10", lock(1), "instance.b is refused"},
		"held receiver": {"a=10 b=11", "a=12 b=10",
			func(_ *testFleet, _ *spec.Spec, o *plan.Options) { o.Hold = []spec.Address{"instance.b"} }, "nobody would have"},
		"unreachable receiver": {"a=10 b=11", "a=12 b=10",
			func(w *testFleet, _ *spec.Spec, _ *plan.Options) { w.obs.Hosts[w.at("instance.b")].Reachable = false },
			"nobody would have"},
		"no room for the receiver": {"a=10", "a=12 b=10",
			func(_ *testFleet, s *spec.Spec, _ *plan.Options) { s.Instances[1].Zone = "zone.az2" }, "nobody would have"},
		"no spare address": {"a=10 b=11", "a=11 b=10", func(_ *testFleet, s *spec.Spec, _ *plan.Options) {
			s.Networks[0].PoolFirst, s.Networks[0].PoolLast = "10.0.0.10", "10.0.0.11"
		}, "Widen its allocation_pool"},
	} {
		t.Run(name, func(t *testing.T) {
			w, s, o := newTestFleet(t, addressed(c.before)), addressed(c.after), plan.Options{}
			w.converge(addressed(c.before))
			c.hinder(w, s, &o)
			if p := w.approve(s, o); len(p.Operations) > 0 || !strings.Contains(fmt.Sprint(p.Errors), c.says) {
				t.Fatalf("operations %+v, errors %+v", p.Operations, p.Errors)
			}
			for _, h := range w.obs.Hosts {
				h.Reachable = true
			}
			w.converge(addressed(c.after))
		})
	}
}

func TestGuestKeepsItsAssignedAddressAgainstAnother(t *testing.T) {
	w := newTestFleet(t, addressed(""))
	w.converge(addressed("a= b=11"))
	w.wantNoAddress(t, addressed("a= b=2"), "give instance.a another one in the same apply")
	p := w.plan(addressed("a=m1 b=2"), plan.Options{})
	if len(p.Operations) != 1 || !strings.Contains(fmt.Sprint(p.Errors), "until its nic block names another") {
		t.Errorf("operations %+v, errors %+v", p.Operations, p.Errors)
	}
}

func TestTargetSaysThatNobodyWillHaveTheAddress(t *testing.T) {
	w := newTestFleet(t, addressed(""))
	w.converge(addressed("a=10 b=11"))
	for _, o := range []plan.Options{{Target: []spec.Address{"instance.a"}}, {Exclude: []spec.Address{"instance.b"}}} {
		p := w.plan(addressed("a=12 b=10"), o)
		if !strings.Contains(messageText(p.Warnings, plan.CodeAddressTaken), "nobody will have 10.0.0.10") {
			t.Errorf("%+v: %+v", o, p.Warnings)
		}
	}
	p := w.plan(addressed("a=12 b=10"), plan.Options{Target: []spec.Address{"instance.a", "instance.b"}})
	if text := messageText(p.Warnings, plan.CodeAddressTaken); text != "" || len(p.Operations) != 2 {
		t.Errorf("%s: %+v", text, p.Operations)
	}
}

func TestHandoverAwaitsApprovalAsAWhole(t *testing.T) {
	with := func(words string) *spec.Spec {
		s := addressed(words)
		s.Instances[0].State = spec.Stopped // Its change alone would need no approval.
		return s
	}
	w := newTestFleet(t, with("a= b=11"))
	w.converge(with("a= b=11"))
	held := Withheld(w.plan(with("a=12 b=2"), plan.Options{}), Policy{Cap: Cap{Off: true}},
		with("a= b=11"), with("a=12 b=2"))
	if !slices.Contains(held, "instance.a") || !slices.Contains(held, "instance.b") {
		t.Errorf("held: %v", held)
	}
}

func TestPendingHandoverIsWithdrawnAsAWhole(t *testing.T) {
	for _, after := range []string{"a=12 b=10", "a=11 b=10"} {
		w, s := newTestFleet(t, addressed("")), addressed(after)
		w.converge(addressed("a=10 b=11"))
		approved := w.approve(s, plan.Options{})
		s = edit(s, func(s *spec.Spec) { s.Instances[1].Locked = "audit" })
		if p := w.plan(s, plan.Options{}); len(p.Cancel) != len(approved.Operations) || len(p.Operations) > 0 {
			t.Errorf("%s: withdrawn %v, new %+v", after, p.Cancel, p.Operations)
		}
	}
}

func TestGuestFromTheTrashGetsItsAddressBack(t *testing.T) {
	w := withDisks(t, addressed("a=10 b=11,12"))
	uuid := w.uuidOf("instance.a")
	w.converge(addressed("b=10,12"))
	if w.converge(addressed("a=10 b=11,12")); w.uuidOf("instance.a") != uuid {
		t.Error("it is another guest")
	}
}

// If the receiver is just like the removed guest now, that may as well be a rename. Both answers lead on.
func TestSuccessorIsToldFromARename(t *testing.T) {
	alike := func(words string) *spec.Spec {
		s := addressed(words)
		for i := range s.Instances {
			s.Instances[i].Metadata = nil
		}
		return s
	}
	for stays, goes := range map[string]spec.Address{"instance.a": "instance.b", "instance.b": "instance.a"} {
		w, s := newTestFleet(t, alike("")), alike("b=10")
		w.converge(alike("a=10 b=11"))
		text, uuid := messageText(w.plan(s, plan.Options{}).Errors, plan.CodeLikelyRename), w.uuidOf(stays)
		if !strings.HasPrefix(text, "instance.a is gone and instance.b is like it now") {
			t.Fatal(text)
		}
		s.Removed = []spec.Removed{{From: goes, Destroy: true}}
		if stays == "instance.a" {
			s.Moved = []spec.Moved{{From: "instance.a", To: "instance.b"}}
		}
		if w.converge(s); w.uuidOf("instance.b") != uuid {
			t.Errorf("%s didn't stay", stays)
		}
	}
}

func TestRecordTakesAHandoverOnlyInOrder(t *testing.T) {
	for name, spoil := range map[string]func(*testFleet, []state.Operation){
		"no order": func(_ *testFleet, ops []state.Operation) { ops[1].After = nil },
		"kept":     func(_ *testFleet, ops []state.Operation) { ops[0].Build.NICs[0].IP = "10.0.0.10" },
	} {
		w := newTestFleet(t, addressed(""))
		w.converge(addressed("a=10 b=11"))
		ops := w.plan(addressed("a=12 b=10"), plan.Options{}).Operations
		spoil(w, ops)
		r := w.apply(state.Command{Approve: &state.Approve{Stack: "default", Base: w.st.Revision, Operations: ops}})
		if r == nil || !strings.Contains(r.Message, "belongs to instance.a") {
			t.Errorf("%s: %+v", name, r)
		}
	}
}

func TestNewGuestDoesNotGetAMACThatAnotherKeeps(t *testing.T) {
	w := newTestFleet(t, addressed(""))
	w.converge(addressed("a="))
	s := addressed("a= b=")
	have, _ := w.st.Instances.Get("instance.a")
	s.Instances[1].NICs[0].MAC = have.NICs[0].MAC
	w.wantNoAddress(t, s, "it belongs to instance.a")
}
