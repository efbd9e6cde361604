package observe

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// lostHost has a connection that hasn't noticed the loss yet.
type lostHost struct {
	hypervisor.Host
	hypervisor.Remote
}

func (lostHost) Timeouts() hypervisor.Timeouts { return hypervisor.DefaultTimeouts() }

func (lostHost) GetClaim(ctx context.Context) (hypervisor.Claim, error) {
	<-ctx.Done()
	return hypervisor.Claim{}, ctx.Err()
}

func TestImpatientObserverLeavesALostHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		seen, err := Observer{
			Hosts: []*spec.Host{{Address: "host.a"}}, Impatient: true,
			Open: func(context.Context, *spec.Host) (hypervisor.Host, error) { return lostHost{}, nil },
			Last: &observed.Fleet{Hosts: map[spec.Address]*observed.Host{"host.a": {Reachable: true}}},
		}.Observe(t.Context(), time.Now())
		if err != nil || !strings.Contains(seen.Hosts["host.a"].Error, "within 3s; it may only be slow") {
			t.Errorf("%+v, %v", seen, err)
		}
	})
}

func TestCephIsAskedSeldomAndBelievedForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var meter CephMeter
		calls := 0
		answerOnce := func(context.Context, string) (observed.Space, error) {
			if calls++; calls > 1 {
				return observed.Space{}, context.DeadlineExceeded
			}
			return observed.Space{SizeMiB: 1}, nil
		}
		for i, step := range []struct {
			after time.Duration
			calls int
			known bool
		}{{0, 1, true}, {time.Second, 1, true}, {cephRecent, 2, true}, {time.Minute, 2, true}, {cephLifetime, 3, false}} {
			time.Sleep(step.after)
			if _, known := meter.read(t.Context(), answerOnce, "rbd:vms", cephRecent, cephLifetime); known != step.known ||
				calls != step.calls {
				t.Errorf("step %d: known %v after %d calls", i, known, calls)
			}
		}
	})
}
