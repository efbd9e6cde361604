package budget

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/internal/server/api/problem"
	"github.com/novaplan/novaplan/spec"
)

// reserve reserves MiB for a new request, and wants that to be refused with a code, or with "" to succeed.
func reserve(t *testing.T, b *Budget, role state.Role, name string, mib int64, want string) *Reservation {
	t.Helper()
	r := b.Reserve(auth.Caller{Kind: auth.ByToken, Name: name, Role: role})
	got := ""
	if err := r.Grow(mib << 20); err != nil {
		got = problem.AsError(err).Code
	}
	if got != want {
		t.Fatalf("%d MiB for %s %s: %q, want %q", mib, role, name, got, want)
	}
	return r
}

func TestBudgetIsShared(t *testing.T) {
	b := New(1024 << 20)
	reserve(t, b, state.Viewer, "careless", 449, wire.CodeTooLarge)
	reserve(t, b, state.Viewer, "careless", 300, "")
	reserve(t, b, state.Viewer, "careless", 100, wire.CodeTooMany)
	reserve(t, b, state.Viewer, "ci", 148, "")
	reserve(t, b, state.Viewer, "third", 100, wire.CodeOverloaded)
	reserve(t, b, state.Operator, "deploy", 448, "")
	reserve(t, b, state.Viewer, "small", 1, "")
	reserve(t, b, state.Operator, "deploy", 1, "")
}

func TestViewersMakeWayForAnOperator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(1024 << 20)
		viewer := reserve(t, b, state.Viewer, "careless", 400, "")
		reserve(t, b, state.Operator, "deploy", 800, wire.CodeOverloaded)
		viewer.Release()
		reserve(t, b, state.Viewer, "careless", 400, wire.CodeOverloaded)
		reserve(t, b, state.Operator, "deploy", 800, "").Release()
		<-time.After(operatorPriority)
		reserve(t, b, state.Viewer, "careless", 400, "")
	})
}

func TestLargeRequestsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(1 << 40)
		callers := 0
		turn := func(role state.Role, mib int64) error {
			callers++
			return reserve(t, b, role, fmt.Sprint(callers), mib, "").AwaitTurn(t.Context())
		}
		for range cap(b.viewers.turns) {
			if err := turn(state.Viewer, 20); err != nil {
				t.Fatal(err)
			}
		}
		large, small, operator := turn(state.Viewer, 20), turn(state.Viewer, 1), turn(state.Operator, 20)
		if large == nil || small != nil || operator != nil {
			t.Errorf("a large one: %v; a small one: %v; an operator's: %v", large, small, operator)
		}
	})
}

func TestNoCallerTakesAllTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(1 << 40)
		large := func(name string) *Reservation { return reserve(t, b, state.Operator, name, 20, "") }
		first, ctx := large("careless"), t.Context()
		if first.AwaitTurn(ctx) != nil || large("careless").AwaitTurn(ctx) == nil ||
			large("other").AwaitTurn(ctx) != nil {
			t.Fatal("want one turn for each caller")
		}
		time.AfterFunc(time.Second, first.EndTurn)
		if err := large("careless").AwaitTurn(ctx); err != nil {
			t.Errorf("after its first request has ended: %v", err)
		}
	})
}

func TestLargeFleetFitsAViewersShare(t *testing.T) {
	s := &spec.Spec{Instances: make([]spec.Instance, 1100)}
	for i := range s.Instances {
		s.Instances[i] = spec.Instance{
			Address: spec.NewAddress("instance", fmt.Sprint("vm", i)), Name: fmt.Sprint("vm", i),
			Flavor: "flavor.small",
			Image:  "image.debian", NICs: make([]spec.NIC, 2), Metadata: map[string]string{"team": "web"},
		}
	}
	_, chunks, err := state.EncodeSpec(s)
	if err != nil {
		t.Fatal(err)
	}
	// A hundredth of 100,000 instances and 10,000 hosts, in a hundredth of the memory.
	r := reserve(t, New(DefaultBytes/100), state.Viewer, "ci", 0, "")
	if err := r.growForSpec(t.Context(), chunks, nil); err != nil {
		t.Error(err)
	}
}
