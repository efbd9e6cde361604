package api_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/spec"
)

// TestSecretsAreCountedByKey: fence options count as user data does, and what another key sealed has no name.
func TestSecretsAreCountedByKey(t *testing.T) {
	h := newFixture(t)
	fenced := func(userData string) *spec.Spec {
		s := fleet(2, userData)
		s.Hosts[0].Fence = &spec.Fence{
			Agent: "fence_ipmilan", Options: map[string]spec.Secret{"password": spec.NewSecret("p")},
		}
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
		Revision: 3, Keys: []wire.SecretKey{{ID: "", Older: 2}, {ID: h.key.Keys()[0].ID, InForce: 2, Older: 2}},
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
		if !errors.As(err, &e) || e.Code != api.CodeRefused || !strings.Contains(e.Message, "no key here opens") {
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
		t.Errorf("revision %d is in force", now)
	}
	if _, err := operator.Plan(t.Context(),
		wire.PlanRequest{Spec: sealedBefore, Options: wire.Options{Destroy: true}}); err != nil {
		t.Errorf("destroy: %v", err)
	}
	h.plan(h.encoded(fleet(2, "second"))) // sealed anew
}
