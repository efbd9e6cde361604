package observe_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// loadedHost reports a fixed load, or never answers that question.
type loadedHost struct {
	hypervisor.Host
	hangs bool
}

func (h loadedHost) HostLoad(ctx context.Context) hypervisor.Load {
	if h.hangs {
		<-ctx.Done()
		return hypervisor.Load{}
	}
	return hypervisor.Load{MemoryMiB: 700, CPU: 0.25, HasCPU: true}
}

func TestLoadIsOptional(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ob := newObserver(sim.New(sim.Options{}), 2)
		open := ob.Open
		ob.Open = func(ctx context.Context, h *spec.Host) (hypervisor.Host, error) {
			host, err := open(ctx, h)
			return loadedHost{host, h.Name == "h1"}, err
		}
		seen, err := ob.Observe(t.Context(), time.Now())
		if err != nil {
			t.Fatal(err)
		}
		if load := seen.Hosts["host.h0"].Load; load.MemoryMiB != 700 || load.CPUs != 2 || !load.HasCPUs {
			t.Errorf("a quarter of 8 CPUs and 700 MiB became %+v", load)
		}
		if h := seen.Hosts["host.h1"]; !h.Reachable || h.Load.HasCPUs || h.Load.MemoryMiB != 0 {
			t.Errorf("a host that doesn't report its load: %+v", h)
		}
	})
}
