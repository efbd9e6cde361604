package reconcile_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// withIdentity runs a test with a guest on kvm1, in a shared pool that has its identity.
func withIdentity(t *testing.T, test func(*lab)) {
	inLabOfThree(t, true, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		l.applyOnFirst()
		l.must(l.c.Housekeeping(t.Context()))
		if !l.identity().Binds() {
			t.Fatalf("the pool has the identity %+v", l.identity())
		}
		test(l)
	})
}

func (l *lab) identity() *state.PoolIdentity {
	st := l.rec.State()
	return st.IdentityOf(st.Whole(), "/srv/vms")
}

// The hosts lose their share after the plan has chosen them.
func TestNoGuestStartsOnAnOldCopyOfAShare(t *testing.T) {
	tier.Of(t, tier.CI)
	for name, c := range map[string]struct {
		prepare func(*lab)
		stale   []string
		runs    string
	}{
		"start": {func(l *lab) {
			l.spec.Instances[0].State = spec.Stopped
			l.apply()
			l.spec.Instances[0].State = spec.Running
		}, []string{"kvm1"}, ""},
		"create":         {func(l *lab) { l.wantInstances(2) }, []string{"kvm1", "kvm2", "kvm3"}, "kvm1"},
		"evacuate":       {loseFirstHost, []string{"kvm2", "kvm3"}, ""},
		"evacuate again": {loseFirstHost, []string{"kvm2"}, "kvm3"},
	} {
		t.Run(name, func(t *testing.T) {
			withIdentity(t, func(l *lab) {
				c.prepare(l)
				l.c.Halt()
				l.approve()
				l.kill()
				for _, host := range c.stale {
					l.must(l.world.Do("stale " + host + " /srv/vms"))
				}
				l.startController()
				time.Sleep(30 * time.Minute)
				if got := l.runningByHost(); l.runningTotal() != min(1, len(c.runs)) || c.runs != "" && got[c.runs] != 1 {
					l.t.Errorf("guests run on %v, want %q\n%s", got, c.runs, l.dump())
				}
				if !strings.Contains(l.dump(), "not the file system that the pool had") && c.runs != "kvm3" {
					l.t.Errorf("nothing has failed for that reason\n%s", l.dump())
				}
			})
		})
	}
}

// The guest of a failed create has run. Its host has lost the share by the time of the undo, and finds no disk there.
func TestUndoDoesNotForgetADiskOnAMissingShare(t *testing.T) {
	tier.Of(t, tier.CI)
	test := func(l *lab) {
		l.wantInstances(2)
		l.spec.Instances[1].Host = "host.kvm2"
		l.kill()
		var file string
		l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
			if op.Instance == "instance.vm[1]" && step == "verify" && when == operation.Before && file == "" {
				in, _ := l.rec.State().Instances.Get(string(op.Instance))
				file = in.Disks[0].Path
				l.world.SetPoolUnmounted("kvm2", "/srv/vms", true)
				_, err := l.rec.Propose(l.t.Context(), state.Command{
					Revoke: &state.Revoke{Operation: op.ID, Epoch: op.Epoch, Reason: "it has failed"},
				})
				l.must(err)
			}
		}
		l.startController()
		l.approve()
		time.Sleep(time.Minute)
		l.kill()
		l.startController()
		time.Sleep(30 * time.Minute)
		if !l.trashNames(file) {
			l.t.Errorf("%q is not in the trash\n%s", file, l.dump())
		}
	}
	withIdentity(t, test)
	inLabOfThree(t, true, func(_ *testing.T, l *lab) { test(l) })
}

// A pool that is empty because its first disk couldn't be made has lost nothing.
func TestFailedFirstDiskLeavesNoTrash(t *testing.T) {
	tier.Of(t, tier.CI)
	for kind := range typedPools {
		synctest.Test(t, func(t *testing.T) {
			l := newPoolLab(t, "none", []string{kind})
			l.world.Inject(sim.Fault{Kind: sim.Fail, Method: "CreateVolume"})
			l.startController()
			defer l.kill()
			l.tryToApply(time.Hour)
			if st := l.rec.State(); st.Trash.Len() > 0 || st.Instances.Len() > 0 {
				t.Errorf("%s: the trash has %v\n%s", kind, l.trashedFiles(), l.dump())
			}
		})
	}
}

func loseFirstHost(l *lab) {
	l.world.SetCondition("kvm1", sim.Down)
	l.setMode(1, spec.ModeFenced)
}

func TestAWritingGuestRenewsTheIdentityOfItsShare(t *testing.T) {
	tier.Of(t, tier.CI)
	withIdentity(t, func(l *lab) {
		was := l.identity()
		l.must(l.world.Do("delete kvm1 /srv/vms/" + l.rec.State().PoolMarker()))
		l.must(l.c.Housekeeping(l.t.Context()))
		l.checkWarns("write generation = 1")
		time.AfterFunc(time.Second, func() { l.workByHand("kvm1", l.only().UUID, 8) })
		l.must(l.c.Housekeeping(l.t.Context()))
		if now := l.identity(); !now.Binds() || now.Changed == was.Changed {
			l.t.Errorf("the identity is %+v, and was %+v", now, was)
		}
		l.checkClean()
	})
}

func TestAGuestOnAnOldCopyOfAShareRenewsNothing(t *testing.T) {
	tier.Of(t, tier.CI)
	withIdentity(t, func(l *lab) {
		was := l.identity()
		for _, fault := range []string{"stale kvm1 /srv/vms", "down kvm2", "down kvm3"} {
			l.must(l.world.Do(fault))
		}
		time.Sleep(time.Hour)
		for range 2 {
			time.AfterFunc(time.Second, func() { l.workByHand("kvm1", l.only().UUID, 8) })
			_ = l.c.Housekeeping(l.t.Context()) // It may miss the silent hosts.
			time.Sleep(time.Minute)
		}
		if now := l.identity(); now.Changed != was.Changed {
			l.t.Errorf("the identity is %+v, and was %+v", now, was)
		}
	})
}

func TestTheMarkerLeavesWithTheFleet(t *testing.T) {
	tier.Of(t, tier.CI)
	withIdentity(t, func(l *lab) {
		l.wantInstances(0)
		l.apply()
		l.passDays(2)
		marker := "/srv/vms/" + l.rec.State().PoolMarker()
		l.spec.Hosts, l.spec.Pools = nil, nil
		l.apply()
		left, err := l.world.OpenDirect("kvm1").StatFiles(l.t.Context(), []string{marker})
		if l.must(err); len(left) > 0 || l.rec.State().PoolIdentities.Len() > 0 {
			l.t.Errorf("the share has %v, and the record %+v", left, l.identity())
		}
	})
}

// isMarker reports whether a file is the marker of a pool. That of a lost record stays, like another fleet's.
func isMarker(d sim.DiskTruth) bool { return strings.Contains(d.Path, "/novaplan-pool-") }
