package planner

import (
	"slices"
	"testing"

	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// TestIgnoredChangesStayAsTheyWere: attributes in ignore_changes are neither applied nor recorded, even when a moved
// block renames the instance.
func TestIgnoredChangesStayAsTheyWere(t *testing.T) {
	change := map[string]func(*spec.Instance){
		"state":          func(in *spec.Instance) { in.State = spec.Stopped },
		"locked":         func(in *spec.Instance) { in.Locked = "audit" },
		"host":           func(in *spec.Instance) { in.Host = "host.h2" },
		"zone":           func(in *spec.Instance) { in.Zone = "zone.z" },
		"group":          func(in *spec.Instance) { in.Group = "server_group.g" },
		"different_host": func(in *spec.Instance) { in.DifferentHost = []spec.Address{"instance.b"} },
		"all": func(in *spec.Instance) {
			in.State, in.Locked, in.Backup = spec.Stopped, "audit", &spec.Backup{Interval: 1, Keep: 1}
		},
	}
	s := fleetSpec(2, inst("a", "small"), inst("b", "small"))
	s.Zones = []spec.Zone{{Address: "zone.z", Name: "z"}}
	s.Hosts[1].Zone = "zone.z"
	s.Groups = []spec.ServerGroup{{Address: "server_group.g", Name: "g", Policy: spec.AntiAffinity}}
	s.Instances[0].Host = "host.h1"
	w := newTestFleet(t, s)
	w.converge(s)
	for name, edited := range change {
		for _, moved := range []bool{false, true} {
			next := edit(s, func(s *spec.Spec) {
				edited(&s.Instances[0])
				s.Instances[0].Lifecycle.IgnoreChanges = []string{name}
				if moved {
					s.Instances[0].Address = "instance.c"
					s.Moved = []spec.Moved{{From: "instance.a", To: "instance.c"}}
				}
			})
			p := w.plan(next, plan.Options{})
			if i := slices.IndexFunc(p.Changes, func(ch plan.Change) bool {
				isOwn := len(ch.Attributes) == 1 && ch.Attributes[0].Name == "lifecycle.ignore_changes"
				return ch.Action != plan.ActMove && !isOwn && len(ch.Operations)+len(ch.Attributes) > 0
			}); i >= 0 || len(p.Errors) > 0 {
				t.Errorf("%s, moved %v: %+v, %+v", name, moved, p.Changes, p.Errors)
			}
			if got := Propose(w.st, next, plan.Options{}).Desired.Spec.Instances[0]; got.Locked != "" ||
				got.State != spec.Running || got.Host != "host.h1" {
				t.Errorf("%s, moved %v: what would come into force is %+v", name, moved, got)
			}
		}
	}
	fresh := edit(s, func(s *spec.Spec) {
		s.Instances = append(s.Instances, inst("new", "small"))
		s.Instances[2].Locked, s.Instances[2].Lifecycle.IgnoreChanges = "audit", []string{"all"}
	})
	if got := Propose(w.st, fresh, plan.Options{}).Desired.Spec.Instances[2]; got.Locked != "audit" {
		t.Errorf("a new instance has nothing to keep: %+v", got)
	}
}

// TestChangedKeyIsTold: a changed key is reported, because a guest reads it only at first boot. A changed key comment
// doesn't count.
func TestChangedKeyIsTold(t *testing.T) {
	s := fleetSpec(1, inst("a", "small"))
	s.Keypairs = []spec.Keypair{
		{Address: "keypair.k", Name: "k", PublicKey: "ssh-ed25519 AAAA1 ops"},
		{Address: "keypair.l", Name: "l", PublicKey: "ssh-ed25519 AAAA1"},
	}
	s.Instances[0].Keypair = "keypair.k"
	w := newTestFleet(t, s)
	w.converge(s)
	for name, c := range map[string]struct {
		edit func(*spec.Spec)
		told bool
	}{
		"another key": {func(s *spec.Spec) { s.Keypairs[0].PublicKey = "ssh-ed25519 AAAA2 ops" }, true},
		"another comment": {func(s *spec.Spec) {
			s.Keypairs[0].PublicKey = "ssh-ed25519  AAAA1 admins"
		}, false},
		"the key under another name": {func(s *spec.Spec) { s.Instances[0].Keypair = "keypair.l" }, false},
		"a renamed block": {func(s *spec.Spec) {
			s.Keypairs[0].Address, s.Instances[0].Keypair = "keypair.m", "keypair.m"
		}, false},
		"renamed, and another key": {func(s *spec.Spec) {
			s.Keypairs[0].Address, s.Keypairs[0].PublicKey, s.Instances[0].Keypair = "keypair.m",
				"ssh-ed25519 AAAA2 ops", "keypair.m"
		}, true},
		"none": {func(s *spec.Spec) { s.Instances[0].Keypair = "" }, true},
		"ignored": {func(s *spec.Spec) {
			s.Keypairs[0].PublicKey, s.Instances[0].Lifecycle.IgnoreChanges = "ssh-ed25519 AAAA2 ops",
				[]string{"keypair"}
		}, false},
	} {
		p := w.plan(edit(s, func(s *spec.Spec) { s.Keypairs = slices.Clone(s.Keypairs); c.edit(s) }), plan.Options{})
		if told := slices.Contains(codes(p.Warnings), plan.CodeFirstBoot); told != c.told {
			t.Errorf("%s: told %v, want %v: %+v", name, told, c.told, p)
		}
	}
}
