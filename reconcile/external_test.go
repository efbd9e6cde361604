package reconcile_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/external"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// fickleScheduler accepts one host only, and another in each call: the last, then the one before, and so on.
type fickleScheduler struct {
	url   string
	calls atomic.Int32
	down  atomic.Bool
}

// newFickleScheduler must be called outside virtual time, which would stand still while the server listens.
func newFickleScheduler(t *testing.T) *fickleScheduler {
	s := &fickleScheduler{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var call external.Call
		if err := json.NewDecoder(r.Body).Decode(&call); err != nil || s.down.Load() {
			http.Error(w, "out of order", http.StatusServiceUnavailable)
			return
		}
		hosts, reject := call.Candidates, map[string]string{}
		chosen := len(hosts) - 1 - int(s.calls.Add(1)-1)%len(hosts)
		for _, h := range slices.Delete(hosts, chosen, chosen+1) {
			reject[h.Name] = "not its turn"
		}
		var answers []external.Answer
		for _, q := range call.Requests {
			answers = append(answers, external.Answer{ID: q.ID, Reject: reject})
		}
		_ = json.NewEncoder(w).Encode(map[string]any{"answers": answers})
	}))
	t.Cleanup(server.Close)
	s.url = server.URL
	return s
}

// withExternal runs a test on four hosts with a fickle scheduler and one instance in the spec.
func withExternal(t *testing.T, test func(*testing.T, *fleet, *fickleScheduler)) {
	s := newFickleScheduler(t)
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 4, true)
		f.spec.Scheduler.External = s.url
		f.wantInstances(1)
		f.startController()
		defer f.kill()
		test(t, f, s)
	})
}

func (f *fleet) checkPlaced(s *fickleScheduler, host int, calls int32) {
	f.t.Helper()
	if _, at := f.vm(0); at != host || s.calls.Load() != calls {
		f.t.Errorf("on kvm%d after %d calls, want kvm%d after %d", at, s.calls.Load(), host, calls)
	}
}

func TestApprovalUsesTheAnswersOfItsPlan(t *testing.T) {
	withExternal(t, func(_ *testing.T, f *fleet, s *fickleScheduler) {
		f.apply()
		f.checkConverged()
		f.checkPlaced(s, 4, 1)
	})
}

func TestNewLeaderAsksAgainOnce(t *testing.T) {
	withExternal(t, func(t *testing.T, f *fleet, s *fickleScheduler) {
		plan := f.plan()
		f.kill()
		f.startController()
		for _, wantStale := range []bool{true, false} {
			got, err := f.c.Approve(t.Context(), planner.Approval{Spec: new(f.copySpec()), Digest: plan.Digest})
			if err != nil || got.Stale != wantStale {
				t.Fatalf("stale: %t, %v", got.Stale, err)
			}
			plan = got.Plan
		}
		f.wait(time.Hour)
		f.checkPlaced(s, 3, 2)
	})
}

func TestRetryAsksTheExternalScheduler(t *testing.T) {
	withExternal(t, func(_ *testing.T, f *fleet, s *fickleScheduler) {
		f.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm4", Method: "StartDomain"})
		f.apply()
		f.checkPlaced(s, 3, 2)
	})
}

func TestUnshelveAsksTheExternalScheduler(t *testing.T) {
	withExternal(t, func(_ *testing.T, f *fleet, s *fickleScheduler) {
		for _, power := range []spec.Power{spec.Running, spec.Shelved, spec.Running} {
			f.setPower(power)
			f.apply()
		}
		f.checkPlaced(s, 3, 2)
	})
}

func TestOfferAsksOnce(t *testing.T) {
	withExternal(t, func(_ *testing.T, f *fleet, s *fickleScheduler) {
		f.offer(planner.Policy{})
		f.wait(time.Hour)
		f.checkPlaced(s, 4, 1)
	})
}

func TestDriftControllerOutlastsAFailedScheduler(t *testing.T) {
	withExternal(t, func(t *testing.T, f *fleet, s *fickleScheduler) {
		f.apply()
		f.setMode(4, spec.ModeDrain)
		s.calls.Store(0) // The scheduler accepts the draining host only, so the guest stays for now.
		f.apply()
		s.down.Store(true)
		in, _ := f.vm(0)
		if err := f.openHost(4).DestroyDomain(t.Context(), in.UUID); err != nil {
			t.Fatal(err)
		}
		defer f.startDriftController(driftcontrol.Options{})()
		time.Sleep(10 * time.Minute)
		status, _ := f.c.DriftStatus()
		if said, _ := json.Marshal(status); !strings.Contains(string(said), "out of order") || f.runningTotal() != 1 {
			t.Errorf("%d guests run; the status is %s", f.runningTotal(), said)
		}
		s.down.Store(false)
		time.Sleep(10 * time.Minute)
		f.checkPlaced(s, 3, 2)
	})
}
