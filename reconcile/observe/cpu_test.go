package observe_test

import (
	"context"
	"maps"
	"sync/atomic"
	"testing"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// asked counts the CPUs that a host is asked about.
type asked struct {
	hypervisor.Host
	n *atomic.Int32
}

func (a asked) CompareCPU(ctx context.Context, cpu string) (string, error) {
	a.n.Add(1)
	return a.Host.CompareCPU(ctx, cpu)
}

// TestCPUsAreComparedOnce: a host's support for a CPU is queried once, not in each observation.
func TestCPUsAreComparedOnce(t *testing.T) {
	l := newObserver(sim.New(sim.Options{}), 1)
	var n atomic.Int32
	open := l.Open
	l.Open = func(ctx context.Context, h *spec.Host) (hypervisor.Host, error) {
		host, err := open(ctx, h)
		return asked{host, &n}, err
	}
	l.CPUs = []string{"x86-64-v2", "x86-64-v3", "x86-64-v4"}
	want := map[string]string{"x86-64-v2": "", "x86-64-v3": "", "x86-64-v4": "x86-64-v4, it has x86-64-v3"}
	for range 3 {
		seen, err := l.Observe(t.Context(), time.Now())
		if err != nil {
			t.Fatal(err)
		}
		if got := seen.Hosts["host.h0"].LacksCPU; !maps.Equal(got, want) {
			t.Errorf("lacks %q, want %q", got, want)
		}
		l.Last = seen
	}
	if n.Load() != 2 { // the host's own CPU isn't queried
		t.Errorf("asked %d times, want 2", n.Load())
	}
}
