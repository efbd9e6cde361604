package budget

import (
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
)

func member(name, stack string) auth.Caller {
	return auth.Caller{Kind: auth.ByToken, Name: name, Role: state.Operator, Tenant: stack}
}

func TestStackHasAQuarterOfTheMemory(t *testing.T) {
	b := New(1024 << 20)
	fits := func(name, stack string, mib int64) bool { return b.Reserve(member(name, stack)).Grow(mib<<20) == nil }
	if fits("ann", "red", 225) || !fits("ann", "red", 224) || fits("bob", "red", 33) || !fits("cy", "blue", 224) {
		t.Error("want 224 MiB for a request, and 256 MiB for all credentials of a stack")
	}
}

func TestStackPlansOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(1 << 30)
		plans := func(r *Reservation) bool {
			return r.GrowForPlan(t.Context(), state.State{}, &wire.Spec{}, nil) == nil
		}
		first := b.Reserve(member("ann", "red"))
		if !plans(first) || plans(b.Reserve(member("bob", "red"))) || !plans(b.Reserve(member("cy", "blue"))) {
			t.Fatal("want one plan for each stack")
		}
		if first.Release(); !plans(b.Reserve(member("bob", "red"))) {
			t.Error("the next plan doesn't follow")
		}
	})
}
