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
func withExternal(t *testing.T, test func(*testing.T, *lab, *fickleScheduler)) {
	s := newFickleScheduler(t)
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 4, true)
		l.spec.Scheduler.External = s.url
		l.wantInstances(1)
		l.startController()
		defer l.kill()
		test(t, l, s)
	})
}

func (l *lab) checkPlaced(s *fickleScheduler, host int, calls int32) {
	l.t.Helper()
	if _, at := l.vm(0); at != host || s.calls.Load() != calls {
		l.t.Errorf("on kvm%d after %d calls, want kvm%d after %d", at, s.calls.Load(), host, calls)
	}
}

func TestApprovalUsesTheAnswersOfItsPlan(t *testing.T) {
	withExternal(t, func(_ *testing.T, l *lab, s *fickleScheduler) {
		l.apply()
		l.checkConverged()
		l.checkPlaced(s, 4, 1)
	})
}

func TestNewLeaderAsksAgainOnce(t *testing.T) {
	withExternal(t, func(t *testing.T, l *lab, s *fickleScheduler) {
		plan := l.plan()
		l.kill()
		l.startController()
		for _, wantStale := range []bool{true, false} {
			got, err := l.c.Approve(t.Context(), planner.Approval{Spec: new(l.copySpec()), Digest: plan.Digest})
			if err != nil || got.Stale != wantStale {
				t.Fatalf("stale: %t, %v", got.Stale, err)
			}
			plan = got.Plan
		}
		l.wait(time.Hour)
		l.checkPlaced(s, 3, 2)
	})
}

func TestRetryAsksTheExternalScheduler(t *testing.T) {
	withExternal(t, func(_ *testing.T, l *lab, s *fickleScheduler) {
		l.world.Inject(sim.Fault{Kind: sim.Fail, Host: "kvm4", Method: "StartDomain"})
		l.apply()
		l.checkPlaced(s, 3, 2)
	})
}

func TestUnshelveAsksTheExternalScheduler(t *testing.T) {
	withExternal(t, func(_ *testing.T, l *lab, s *fickleScheduler) {
		for _, power := range []spec.Power{spec.Running, spec.Shelved, spec.Running} {
			l.setPower(power)
			l.apply()
		}
		l.checkPlaced(s, 3, 2)
	})
}

func TestOfferAsksOnce(t *testing.T) {
	withExternal(t, func(_ *testing.T, l *lab, s *fickleScheduler) {
		l.offer(planner.Policy{})
		l.wait(time.Hour)
		l.checkPlaced(s, 4, 1)
	})
}

func TestDriftControllerOutlastsAFailedScheduler(t *testing.T) {
	withExternal(t, func(t *testing.T, l *lab, s *fickleScheduler) {
		l.apply()
		l.setMode(4, spec.ModeDrain)
		s.calls.Store(0) // The scheduler accepts the draining host only, so the guest stays for now.
		l.apply()
		s.down.Store(true)
		in, _ := l.vm(0)
		if err := l.openHost(4).DestroyDomain(t.Context(), in.UUID); err != nil {
			t.Fatal(err)
		}
		defer l.startDriftController(driftcontrol.Options{})()
		time.Sleep(10 * time.Minute)
		status, _ := l.c.DriftStatus()
		if said, _ := json.Marshal(status); !strings.Contains(string(said), "out of order") || l.runningTotal() != 1 {
			t.Errorf("%d guests run; the status is %s", l.runningTotal(), said)
		}
		s.down.Store(false)
		time.Sleep(10 * time.Minute)
		l.checkPlaced(s, 3, 2)
	})
}
