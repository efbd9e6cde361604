package api_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

func cephPool() spec.Pool {
	return spec.Pool{
		Address: "pool.vms", Name: "vms", Type: spec.PoolRBD, Path: "rbd:vms", Shared: true,
		Ceph: &spec.Ceph{Monitors: []string{"127.0.0.1"}, User: "np", Key: spec.NewSecret("AAAA")},
	}
}

func TestViewerHasCephKeyUsedOnlyAtAddressesInForce(t *testing.T) {
	h := newFixture(t)
	with := func(edit func(*spec.Spec)) *wire.Spec {
		s := fleet(0, "")
		s.Pools = []spec.Pool{cephPool()}
		edit(s)
		return h.encoded(s)
	}
	same := with(func(*spec.Spec) {})
	h.apply(h.as(state.Operator), same, "q1")
	for i, s := range []*wire.Spec{
		same,
		with(func(s *spec.Spec) { s.Hosts[0].URI, s.Pools = "sim://other", nil }),
		with(func(s *spec.Spec) { s.Pools[0].Ceph.Monitors = []string{"127.0.0.2"} }),
	} {
		for _, role := range []state.Role{state.Viewer, state.Operator} {
			_, err := h.as(role).Plan(t.Context(), wire.PlanRequest{Spec: s})
			if refused := err != nil; refused != (i > 0 && role == state.Viewer) {
				t.Errorf("spec %d as %s: %v", i, role, err)
			}
		}
	}
}

// TestSecretsAreCountedByKey: all kinds of secrets count, and what another key sealed has no name.
func TestSecretsAreCountedByKey(t *testing.T) {
	h := newFixture(t)
	fenced := func(userData string) *spec.Spec {
		s := fleet(2, userData)
		s.Hosts[0].Fence = &spec.Fence{
			Agent: "fence_ipmilan", Options: map[string]spec.Secret{"password": spec.NewSecret("p")},
		}
		s.Pools = []spec.Pool{cephPool()}
		return s
	}
	h.apply(h.as(state.Operator), h.encoded(fenced("first")), "q1")
	own := h.key
	h.rekey(seal.NewKey())
	h.apply(h.as(state.Operator), h.encoded(fenced("second")), "q2")
	h.rekey(own)
	h.apply(h.as(state.Operator), h.encoded(fenced("third")), "q3")
	got, err := h.as(state.Admin).SecretKeys(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	want := &wire.SecretKeys{
		Revision: 3, Keys: []wire.SecretKey{{ID: "", Older: 3}, {ID: h.key.Keys()[0].ID, InForce: 3, Older: 3}},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

// TestNobodysSecretsAreRefused: what no key opens doesn't come into force, whatever way it comes, and can still be
// taken away.
func TestNobodysSecretsAreRefused(t *testing.T) {
	h := newFixture(t)
	h.apply(h.as(state.Operator), h.encoded(fleet(1, "first")), "q1")
	first, err := h.key.WithNext()
	if err != nil {
		t.Fatal(err)
	}
	used, err := first.WithNextActive()
	if err != nil {
		t.Fatal(err)
	}
	sealedBefore := h.encoded(fleet(2, "second")) // by a follower, a client, or into a saved plan
	h.rekey(used)
	h.plan(sealedBefore)
	h.apply(h.as(state.Operator), h.encoded(fleet(1, "first")), "q2")
	h.rekey(used.WithoutOlder())
	refused := func(what string, err error) {
		t.Helper()
		var e *wire.Error
		if !errors.As(err, &e) || e.Code != wire.CodeRefused || !strings.Contains(e.Message, "no key here opens") {
			t.Errorf("%s: %v", what, err)
		}
	}
	operator := h.as(state.Operator)
	_, err = operator.Plan(t.Context(), wire.PlanRequest{Spec: sealedBefore})
	refused("plan", err)
	_, err = operator.Plan(t.Context(), wire.PlanRequest{From: wire.From{Revision: 1}})
	refused("plan of a revision", err)
	never := func(wire.Event) error { t.Error("something was approved"); return nil }
	base := h.rec.State().Revision
	refused("apply",
		operator.Apply(t.Context(), wire.ApplyRequest{Spec: sealedBefore, Base: base, Request: "q3"}, never))
	refused("rollback",
		operator.Apply(t.Context(), wire.ApplyRequest{From: wire.From{Revision: 1}, Base: base, Request: "q4"}, never))
	if now := h.rec.State().Revision; now != base {
		t.Errorf("revision %d is applied", now)
	}
	if _, err := operator.Plan(t.Context(),
		wire.PlanRequest{Spec: sealedBefore, Options: wire.Options{Destroy: true}}); err != nil {
		t.Errorf("destroy: %v", err)
	}
	h.plan(h.encoded(fleet(2, "second"))) // sealed anew
}
