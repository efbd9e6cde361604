package planner

import (
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// TestAnotherMachineAnswers: if a host's URI leads to a different machine, its guests don't count as missing, so they
// aren't started a second time.
func TestAnotherMachineAnswers(t *testing.T) {
	w, s, in, _ := singleInstance(t)
	seen := w.obs.Hosts[in.Host]
	seen.Inventory.UUID, seen.Domains, seen.Claimed, seen.Inventory.Owner = "another", nil, false, ""
	p := w.replan()
	if len(p.Operations) != 0 || !slices.Equal(codes(p.Errors), []string{plan.CodeHostReplaced}) {
		t.Fatalf("operations %+v, errors %+v", p.Operations, p.Errors)
	}
	// A host without instances may be replaced by another machine.
	w.obs.Hosts["host.h2"].Inventory.UUID = "new"
	if p := w.plan(s, plan.Options{}); len(p.Errors) != 1 {
		t.Errorf("an empty host was replaced: %+v", p.Errors)
	}
	w.recordHost(in.Host) // what a takeover does
	if p := w.replan(); slices.Contains(codes(p.Errors), plan.CodeHostReplaced) {
		t.Errorf("after a takeover: %+v", p.Errors)
	}
}

func TestOldCopyApprovesNothing(t *testing.T) {
	w, s, _, _ := singleInstance(t)
	w.st.Epoch = w.st.Term + 1
	w.obs.Hosts["host.h2"].ClaimEpoch = w.st.Epoch
	if p := w.replan(); len(p.Errors) != 0 {
		t.Errorf("the newest copy: %+v", p.Errors)
	}
	w.obs.Hosts["host.h2"].ClaimEpoch = w.st.Epoch + 1
	p := w.plan(edit(s, func(s *spec.Spec) { s.Instances = append(s.Instances, inst("z", "small")) }), plan.Options{})
	if why := p.Blocked(); why == nil || why.Code != plan.CodeBehind || !strings.Contains(why.Summary, "h2") {
		t.Errorf("blocked: %+v", why)
	}
}

// TestRenamedHost: a renamed host isn't released under its old name.
func TestRenamedHost(t *testing.T) {
	s := fleetSpec(2)
	w := newTestFleet(t, s)
	w.converge(s)
	renamed := edit(s, func(s *spec.Spec) { s.Hosts[1].Address, s.Hosts[1].Name = "host.x", "x" })
	w.obs.Hosts["host.x"] = w.obs.Hosts["host.h2"]
	delete(w.obs.Hosts, "host.h2")
	p := w.plan(renamed, plan.Options{})
	if why := p.Blocked(); why == nil || why.Code != plan.CodeHostRenamed || len(p.Operations) != 0 {
		t.Errorf("blocked %+v, operations %+v", why, p.Operations)
	}
	renamed.Moved = []spec.Moved{{From: "host.h2", To: "host.x"}}
	if p := w.plan(renamed, plan.Options{}); len(p.Operations) != 0 || len(p.Errors) != 0 {
		t.Errorf("with a moved block: operations %+v, errors %+v", p.Operations, p.Errors)
	}
}

// TestRenamedHostWithGuests: renaming a host suggests a moved block, whether or not the host has guests or is
// reachable.
func TestRenamedHostWithGuests(t *testing.T) {
	for _, seen := range []bool{true, false} {
		s := fleetSpec(2)
		for i := range s.Hosts {
			s.Hosts[i].Address = spec.Address("host.a").Index(i)
			s.Hosts[i].URI = "qemu+ssh://" + s.Hosts[i].Name + "/system"
		}
		s.Instances = many("web", "small", 4)
		w := newTestFleet(t, s)
		w.converge(s)
		renamed := edit(s, func(s *spec.Spec) {
			for i := range s.Hosts {
				s.Hosts[i].Address = spec.Address("host.b").Index(i)
			}
		})
		for i := range s.Hosts {
			from, to := s.Hosts[i].Address, renamed.Hosts[i].Address
			w.obs.Hosts[to] = w.obs.Hosts[from]
			if !seen {
				w.obs.Hosts[to] = &observed.Host{Error: "timed out"}
			}
			delete(w.obs.Hosts, from)
		}
		p := w.plan(renamed, plan.Options{})
		if got := codes(p.Errors); !slices.Equal(got, []string{plan.CodeHostRenamed}) {
			t.Fatalf("seen %t: errors %v: %+v", seen, got, p.Errors)
		}
		if text := strings.Join(p.Errors[0].Detail, "\n"); !strings.Contains(text, "from = host.a\n  to   = host.b\n") {
			t.Errorf("seen %t: %s", seen, text)
		}
		renamed.Moved = []spec.Moved{{From: "host.a", To: "host.b"}}
		if p := w.plan(renamed, plan.Options{}); len(p.Operations) != 0 || len(p.Errors) != 0 {
			t.Errorf("seen %t: with the moved block: operations %+v, errors %+v", seen, p.Operations, p.Errors)
		}
	}
}

// TestHostLeavesWithTrash: a host's trash must be deleted before the host is released, because nothing can be deleted
// there afterwards.
func TestHostLeavesWithTrash(t *testing.T) {
	w, s, in, _ := singleInstance(t)
	without := edit(s, func(s *spec.Spec) { s.Instances = nil })
	w.converge(without)
	left := edit(without, func(s *spec.Spec) {
		s.Hosts = slices.DeleteFunc(s.Hosts, func(h spec.Host) bool { return h.Address == in.Host })
	})
	w.st.Trash = w.st.Trash.With(in.UUID, &state.Trash{ID: in.UUID, UUID: in.UUID, Instance: in.Address, Host: in.Host})
	p := w.plan(left, plan.Options{})
	if len(p.Operations) != 0 || !slices.Contains(codes(p.Warnings), plan.CodeHostHoldsTrash) {
		t.Errorf("operations %+v, warnings %+v", p.Operations, p.Warnings)
	}
	w.st.Trash = w.st.Trash.Without(in.UUID)
	if p = w.plan(left, plan.Options{}); len(p.Operations) != 1 || p.Operations[0].Action != state.Unclaim {
		t.Errorf("with the trash empty: %+v", p.Operations)
	}
}
