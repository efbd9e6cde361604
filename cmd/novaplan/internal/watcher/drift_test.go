package watcher

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// stopByHand stops a guest behind novaplan's back and returns a function that tells whether it runs.
func (b *harness) stopByHand(address string) (runs func() bool) {
	b.t.Helper()
	st := b.rec.State()
	in, ok := st.Instances.Get(address)
	if !ok {
		b.t.Fatalf("there is no %s", address)
	}
	uuid := in.UUID
	host := in.Host.Short()
	host = host[len(`kvm["`) : len(host)-len(`"]`)]
	if err := b.world.OpenDirect(host).DestroyDomain(b.t.Context(), uuid); err != nil {
		b.t.Fatal(err)
	}
	return func() bool {
		for _, d := range b.world.Truth().Domains {
			if d.UUID == uuid && d.Power == hypervisor.PowerRunning {
				return true
			}
		}
		return false
	}
}

func (b *harness) expectLog(text string) {
	b.t.Helper()
	if !strings.Contains(b.log.String(), text) {
		b.t.Errorf("never said: %s\n%s", text, b.log)
	}
}

// The watcher repairs drift as the record's policies and the auto-apply policy allow, even before its first approval.
func TestWatchRepairsAManualStop(t *testing.T) {
	t.Parallel()
	s := loadFleet(t, true)
	for _, test := range []struct {
		name   string
		auto   string
		drift  map[string]state.DriftPolicy
		mended bool
		says   string
	}{
		{"mend", "safe", nil, true, "Not as recorded: instance.vm[3]: it is off (stopped; to be mended)"},
		{"mended too", "all", nil, true, "As it should be again: instance.vm[3] (stopped)"},
		{"report", "safe", map[string]state.DriftPolicy{"stopped": state.DriftReport}, false,
			"(stopped; only reported)"},
		{"nothing goes by itself", "none", nil, false,
			"Not repaired automatically: nothing is applied by itself (auto_apply is none)."},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newHarness(t, s)
				b.save()
				b.advance(5 * time.Minute)
				b.stop()
				set := state.Command{SetSettings: &state.SetSettings{Settings: state.Settings{Drift: test.drift}}}
				if r, err := b.rec.Propose(t.Context(), set); err != nil || r.Refused != nil {
					t.Fatal(err, r.Refused)
				}
				b.watch(test.auto)
				b.save()
				b.advance(time.Minute)
				approvals := b.rec.State().Approvals
				runs := b.stopByHand("instance.vm[3]")
				b.advance(time.Minute)
				if runs() != test.mended {
					t.Errorf("it runs: %v", runs())
				}
				if now := b.rec.State().Approvals; now > approvals != test.mended {
					t.Errorf("%d approvals, then %d", approvals, now)
				}
				b.stop()
				b.expectLog(test.says)
			})
		})
	}
}

// A save at any point during a repair lets both complete. A plan that becomes stale as a result is not an error.
func TestSavesDuringRepair(t *testing.T) {
	t.Parallel()
	s := loadFleet(t, true)
	for _, after := range []time.Duration{
		0, time.Second, 2900 * time.Millisecond, 3200 * time.Millisecond, 3300 * time.Millisecond, 4 * time.Second,
		6 * time.Second,
	} {
		t.Run(fmt.Sprint(after), func(t *testing.T) {
			wanted := *s
			wanted.Instances = append([]spec.Instance(nil), s.Instances[:9]...)
			synctest.Test(t, func(t *testing.T) {
				b := newHarness(t, &wanted)
				b.save()
				b.advance(5 * time.Minute)
				runs := b.stopByHand("instance.vm[3]")
				time.Sleep(after)
				wanted.Instances = s.Instances
				b.save()
				b.advance(10 * time.Minute)
				if st := b.rec.State(); !runs() || st.Instances.Len() != len(s.Instances) {
					t.Errorf("it runs: %v; %d instances", runs(), st.Instances.Len())
				}
				b.stop()
				if strings.Contains(b.log.String(), "Error") {
					t.Error(b.log)
				}
			})
		})
	}
}

// Ctrl-C while the drift controller starts a guest lets that end, and begins nothing else.
func TestWatchEndsDuringRepair(t *testing.T) {
	t.Parallel()
	s := loadFleet(t, true)
	synctest.Test(t, func(t *testing.T) {
		b := newHarness(t, s)
		b.save()
		b.advance(5 * time.Minute)
		runs := b.stopByHand("instance.vm[3]")
		for begun := false; !begun; { // the drift controller confirms what it saw first
			b.advance(10 * time.Millisecond)
			for _, op := range b.rec.State().Operations.All() {
				begun = begun || op.Phase == state.Running
			}
		}
		b.stop()
		if !runs() {
			t.Error("it was cut off")
		}
		b.expectLog("Finishing the running repairs.")
		for id, op := range b.rec.State().Operations.All() {
			if !op.Phase.Final() {
				t.Errorf("%s of %s was left %s", id, op.Instance, op.Phase)
			}
		}
	})
}
