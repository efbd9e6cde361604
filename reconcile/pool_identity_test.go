package reconcile_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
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

// A snapshot of the share has its marker, and the guest's disk with the very same times.
func TestNoGuestComesToASnapshotOfItsShare(t *testing.T) {
	tier.Of(t, tier.CI)
	drain := func(l *lab) { l.setMode(1, spec.ModeDrain) }
	for name, c := range map[string]struct {
		change  func(*lab)
		mirrors []string
		writes  bool // after the snapshot
		runs    string
	}{
		"move":                            {drain, []string{"kvm2", "kvm3"}, false, "kvm1"},
		"move past it":                    {drain, []string{"kvm2"}, false, "kvm3"},
		"evacuate while nothing tells":    {loseFirstHost, []string{"kvm2"}, false, ""},
		"evacuate to the newer disk":      {loseFirstHost, []string{"kvm2"}, true, "kvm3"},
		"evacuate past a witness with it": {loseFirstHost, []string{"kvm3"}, true, "kvm2"},
	} {
		t.Run(name, func(t *testing.T) {
			withIdentity(t, func(l *lab) {
				for _, host := range c.mirrors {
					l.must(l.world.Do("mirror " + host + " /srv/vms"))
				}
				if time.Sleep(time.Minute); c.writes {
					l.writeAll(1)
				}
				c.change(l)
				l.tryToApply(time.Hour)
				if got := l.runningByHost(); l.runningTotal() != min(1, len(c.runs)) || c.runs != "" && got[c.runs] != 1 {
					l.t.Errorf("guests run on %v, want %q\n%s", got, c.runs, l.dump())
				}
				for file := range l.files() {
					if strings.Contains(file, "-probe-") {
						l.t.Errorf("%s is left", file)
					}
				}
			})
		})
	}
}

// A move that has waited long reuses the name of its last probe, which a mirror may have copied meanwhile.
func TestMirroredProbeProvesNothing(t *testing.T) {
	tier.Of(t, tier.CI)
	withIdentity(t, func(l *lab) {
		l.setMode(1, spec.ModeDrain)
		l.interruptBefore("shared")
		op := l.rec.State().Running()[0]
		for token := range 8 {
			_, err := l.rec.Propose(t.Context(), state.Command{
				Step: &state.Step{Operation: op.ID, Epoch: op.Epoch, Step: fmt.Sprint(journal.StepProbe, token)},
			})
			l.must(err)
		}
		name := journal.Journal{Instance: l.only()}.ProbeName("7")
		probe := hypervisor.VolumeSpec{Name: name, Format: "raw", Bytes: 512}
		_, err := l.openHost(1).CreateVolume(t.Context(), hypervisor.Pool{Path: "/srv/vms", Shared: true}, probe)
		l.must(err)
		l.must(l.world.Do("mirror kvm2 /srv/vms"))
		l.must(l.world.Do("mirror kvm3 /srv/vms"))
		l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
			if step == "shared" && when == operation.After {
				t.Errorf("the mirror of %s has passed for the share", op.To)
			}
		}
		l.resumeWork()
		l.checkFailedWith(state.Migrate, "is not the storage")
	})
}

// The share changes between the plan and the restart.
func TestNoRestartShutsDownWhatCannotStart(t *testing.T) {
	tier.Of(t, tier.CI)
	for name, change := range map[string]func(*lab){
		"reboot":            ask(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm"}),
		"cold move":         ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true}),
		"resize":            (*lab).grow,
		"rebuild":           (*lab).newImage,
		"rescue":            (*lab).rescue,
		"resize and detach": func(l *lab) { l.grow(); l.detachAll() },
	} {
		t.Run(name, func(t *testing.T) {
			withIdentity(t, func(l *lab) {
				l.volumes(1024, 0)
				l.apply()
				change(l)
				l.c.Halt()
				l.approve()
				l.kill()
				l.must(l.world.Do("touch kvm1 /srv/vms/" + l.rec.State().PoolMarker()))
				l.startController()
				time.Sleep(30 * time.Minute)
				if d := stampedDomains(l.world.Truth())[0]; !d.Power.Active() || d.Starts != 1 ||
					!strings.Contains(l.dump(), "chmod or chown") {
					l.t.Errorf("the guest is %s after %d starts\n%s", d.Power, d.Starts, l.dump())
				}
			})
		})
	}
}

// No other host contradicts one that has booted on an old copy, where autostart has started a guest that writes.
func TestAStrayRenewsNoIdentity(t *testing.T) {
	tier.Of(t, tier.CI)
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, true)
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.spec.Instances[0].Autostart = true
		l.apply()
		l.must(l.c.Housekeeping(t.Context()))
		was := l.identity()
		for _, line := range []string{"down kvm1", "stale kvm1 /srv/vms", "up kvm1"} {
			l.must(l.world.Do(line))
		}
		for range 2 {
			time.Sleep(time.Minute)
			time.AfterFunc(time.Second, func() { l.workByHand("kvm1", l.only().UUID, 8) })
			l.must(l.c.Housekeeping(t.Context()))
		}
		time.Sleep(time.Minute)
		if !was.Binds() || l.identity().Changed != was.Changed || !l.only().Stray {
			t.Errorf("the identity %+v is now %+v\n%s", was, l.identity(), l.dump())
		}
	})
}
