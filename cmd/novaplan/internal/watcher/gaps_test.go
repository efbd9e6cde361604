package watcher

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/spec"
)

// A drain that can't be done is in force and not refused, and it goes on without another save.
func TestBlockedDrainGoesOn(t *testing.T) {
	t.Parallel()
	s := loadFleet(t, true)
	synctest.Test(t, func(t *testing.T) {
		b := newHarness(t, s)
		b.save()
		b.advance(5 * time.Minute)
		for i := range s.Hosts {
			s.Hosts[i].Mode = spec.ModeCordon
		}
		s.Hosts[0].Mode = spec.ModeDrain
		b.save()
		b.advance(time.Hour)
		s.Hosts[1].Mode = spec.ModeActive
		b.save()
		b.advance(time.Hour)
		b.stop()
		b.expectLog("can't be emptied")
		b.expectLog("The spec is applied, but not reached.")
		if strings.Contains(b.log.String(), "Nothing was done.") || b.guestsOn("a") > 0 {
			t.Errorf("%d guests stay\n%s", b.guestsOn("a"), b.log)
		}
	})
}

func TestDrainThatGoesOnByItselfIsReported(t *testing.T) {
	t.Parallel()
	s := loadFleet(t, true)
	synctest.Test(t, func(t *testing.T) {
		b := newHarness(t, s)
		b.save()
		b.advance(5 * time.Minute)
		b.do("cut b")
		s.Hosts[0].Mode, s.Hosts[2].Mode, s.Hosts[3].Mode = spec.ModeDrain, spec.ModeCordon, spec.ModeCordon
		b.save()
		b.advance(10 * time.Minute)
		b.do("up b")
		b.advance(time.Hour)
		b.stop()
		b.expectLog("No longer blocked: ")
	})
}

// A refusal whose cause is on the hosts ends with that cause, and isn't repeated until then.
func TestRefusalEndsWithItsCause(t *testing.T) {
	t.Parallel()
	s := loadFleet(t, true)
	synctest.Test(t, func(t *testing.T) {
		all := s.Instances
		s.Instances = all[:len(all)-1]
		b := newHarness(t, s)
		b.save()
		b.advance(5 * time.Minute)
		b.do("cut a")
		s.Instances = all
		s.Instances[len(all)-1].Host = s.Hosts[0].Address
		b.save()
		b.advance(time.Hour)
		b.do("up a")
		b.advance(10 * time.Minute)
		b.stop()
		b.expectLog("The spec is no longer refused.")
		if n := strings.Count(b.log.String(), "Nothing was done."); n != 1 {
			t.Errorf("it was refused %d times\n%s", n, b.log)
		}
		b.checkConverged(nil)
	})
}

func (b *harness) do(line string) {
	b.t.Helper()
	if err := b.world.Do(line); err != nil {
		b.t.Fatal(err)
	}
}

// A refused spec must not take back by itself what was applied from elsewhere since.
func TestRefusedSpecAwaitsApprovalAfterAnotherApply(t *testing.T) {
	t.Parallel()
	s := loadFleet(t, true)
	synctest.Test(t, func(t *testing.T) {
		all := s.Instances
		s.Instances = all[:len(all)-1]
		b := newHarness(t, s)
		b.save()
		b.advance(5 * time.Minute)
		other := *s
		other.Instances = slices.Clone(s.Instances)
		other.Instances[0].Metadata = map[string]string{"by": "bob"}
		b.do("cut a")
		s.Instances = all
		s.Instances[len(all)-1].Host = s.Hosts[0].Address
		b.save()
		b.advance(5 * time.Minute)
		b.applyElsewhere(&other)
		revision := b.rec.State().Revision
		b.advance(10 * time.Minute)
		b.do("up a")
		b.advance(10 * time.Minute)
		b.stop()
		b.expectLog("This waits for an answer: another spec was applied")
		if b.rec.State().Revision != revision {
			t.Errorf("it was applied\n%s", b.log)
		}
	})
}

// applyElsewhere puts an applied spec past the watcher.
func (b *harness) applyElsewhere(s *spec.Spec) {
	b.t.Helper()
	c := connect.NewController(b.rec, simulatedBackend(b.world), reconcile.Options{}, connect.Location{})
	defer c.NewSession().Close()
	p, _, err := c.Plan(b.t.Context(), s, plan.Options{})
	if err == nil {
		_, err = c.Approve(b.t.Context(), planner.Approval{Spec: s, Base: p.Base, Digest: p.Digest, By: "bob"})
	}
	if err != nil {
		b.t.Fatal(err)
	}
}
