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
func withIdentity(t *testing.T, test func(*fleet)) {
	inFleetOfThree(t, true, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		f.applyOnFirst()
		f.must(f.c.Housekeeping(t.Context()))
		if !f.identity().Binds() {
			t.Fatalf("the pool has the identity %+v", f.identity())
		}
		test(f)
	})
}

func (f *fleet) identity() *state.PoolIdentity {
	st := f.rec.State()
	return st.IdentityOf(st.Whole(), "/srv/vms")
}

// The hosts lose their share after the plan has chosen them.
func TestNoGuestStartsOnAnOldCopyOfAShare(t *testing.T) {
	tier.Of(t, tier.CI)
	for name, c := range map[string]struct {
		prepare func(*fleet)
		stale   []string
		runs    string
	}{
		"start": {func(f *fleet) {
			f.spec.Instances[0].State = spec.Stopped
			f.apply()
			f.spec.Instances[0].State = spec.Running
		}, []string{"kvm1"}, ""},
		"create":         {func(f *fleet) { f.wantInstances(2) }, []string{"kvm1", "kvm2", "kvm3"}, "kvm1"},
		"evacuate":       {loseFirstHost, []string{"kvm2", "kvm3"}, ""},
		"evacuate again": {loseFirstHost, []string{"kvm2"}, "kvm3"},
	} {
		t.Run(name, func(t *testing.T) {
			withIdentity(t, func(f *fleet) {
				c.prepare(f)
				f.c.Halt()
				f.approve()
				f.kill()
				for _, host := range c.stale {
					f.must(f.world.Do("stale " + host + " /srv/vms"))
				}
				f.startController()
				time.Sleep(30 * time.Minute)
				if got := f.runningByHost(); f.runningTotal() != min(1, len(c.runs)) || c.runs != "" && got[c.runs] != 1 {
					f.t.Errorf("guests run on %v, want %q\n%s", got, c.runs, f.dump())
				}
				if !strings.Contains(f.dump(), "not the file system that the pool had") && c.runs != "kvm3" {
					f.t.Errorf("nothing has failed for that reason\n%s", f.dump())
				}
			})
		})
	}
}

// The guest of a failed create has run. Its host has lost the share by the time of the undo, and finds no disk there.
func TestUndoDoesNotForgetADiskOnAMissingShare(t *testing.T) {
	tier.Of(t, tier.CI)
	test := func(f *fleet) {
		f.wantInstances(2)
		f.spec.Instances[1].Host = "host.kvm2"
		f.kill()
		var file string
		f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
			if op.Instance == "instance.vm[1]" && step == "verify" && when == operation.Before && file == "" {
				in, _ := f.rec.State().Instances.Get(string(op.Instance))
				file = in.Disks[0].Path
				f.world.SetPoolUnmounted("kvm2", "/srv/vms", true)
				_, err := f.rec.Propose(f.t.Context(), state.Command{
					Revoke: &state.Revoke{Operation: op.ID, Epoch: op.Epoch, Reason: "it has failed"},
				})
				f.must(err)
			}
		}
		f.startController()
		f.approve()
		time.Sleep(time.Minute)
		f.kill()
		f.startController()
		time.Sleep(30 * time.Minute)
		if !f.trashNames(file) {
			f.t.Errorf("%q is not in the trash\n%s", file, f.dump())
		}
	}
	withIdentity(t, test)
	inFleetOfThree(t, true, func(_ *testing.T, f *fleet) { test(f) })
}

// A pool that is empty because its first disk couldn't be made has lost nothing.
func TestFailedFirstDiskLeavesNoTrash(t *testing.T) {
	tier.Of(t, tier.CI)
	for kind := range typedPools {
		synctest.Test(t, func(t *testing.T) {
			f := newPoolFleet(t, "none", []string{kind})
			f.world.Inject(sim.Fault{Kind: sim.Fail, Method: "CreateVolume"})
			f.startController()
			defer f.kill()
			f.tryToApply(time.Hour)
			if st := f.rec.State(); st.Trash.Len() > 0 || st.Instances.Len() > 0 {
				t.Errorf("%s: the trash has %v\n%s", kind, f.trashedFiles(), f.dump())
			}
		})
	}
}

func loseFirstHost(f *fleet) {
	f.world.SetCondition("kvm1", sim.Down)
	f.setMode(1, spec.ModeFenced)
}

func TestAWritingGuestRenewsTheIdentityOfItsShare(t *testing.T) {
	tier.Of(t, tier.CI)
	withIdentity(t, func(f *fleet) {
		was := f.identity()
		f.must(f.world.Do("delete kvm1 /srv/vms/" + f.rec.State().PoolMarker()))
		f.must(f.c.Housekeeping(f.t.Context()))
		f.checkWarns("write generation = 1")
		time.AfterFunc(time.Second, func() { f.workByHand("kvm1", f.only().UUID, 8) })
		f.must(f.c.Housekeeping(f.t.Context()))
		if now := f.identity(); !now.Binds() || now.Changed == was.Changed {
			f.t.Errorf("the identity is %+v, and was %+v", now, was)
		}
		f.checkClean()
	})
}

func TestAGuestOnAnOldCopyOfAShareRenewsNothing(t *testing.T) {
	tier.Of(t, tier.CI)
	withIdentity(t, func(f *fleet) {
		was := f.identity()
		for _, fault := range []string{"stale kvm1 /srv/vms", "down kvm2", "down kvm3"} {
			f.must(f.world.Do(fault))
		}
		time.Sleep(time.Hour)
		for range 2 {
			time.AfterFunc(time.Second, func() { f.workByHand("kvm1", f.only().UUID, 8) })
			_ = f.c.Housekeeping(f.t.Context()) // It may miss the silent hosts.
			time.Sleep(time.Minute)
		}
		if now := f.identity(); now.Changed != was.Changed {
			f.t.Errorf("the identity is %+v, and was %+v", now, was)
		}
	})
}

func TestTheMarkerLeavesWithTheFleet(t *testing.T) {
	tier.Of(t, tier.CI)
	withIdentity(t, func(f *fleet) {
		f.wantInstances(0)
		f.apply()
		f.passDays(2)
		marker := "/srv/vms/" + f.rec.State().PoolMarker()
		f.spec.Hosts, f.spec.Pools = nil, nil
		f.apply()
		left, err := f.world.OpenDirect("kvm1").StatFiles(f.t.Context(), []string{marker})
		if f.must(err); len(left) > 0 || f.rec.State().PoolIdentities.Len() > 0 {
			f.t.Errorf("the share has %v, and the record %+v", left, f.identity())
		}
	})
}

// isMarker reports whether a file is the marker of a pool. That of a lost record stays, like another fleet's.
func isMarker(d sim.DiskTruth) bool { return strings.Contains(d.Path, "/novaplan-pool-") }

// A snapshot of the share has its marker, and the guest's disk with the very same times.
func TestNoGuestComesToASnapshotOfItsShare(t *testing.T) {
	tier.Of(t, tier.CI)
	drain := func(f *fleet) { f.setMode(1, spec.ModeDrain) }
	for name, c := range map[string]struct {
		change  func(*fleet)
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
			withIdentity(t, func(f *fleet) {
				for _, host := range c.mirrors {
					f.must(f.world.Do("mirror " + host + " /srv/vms"))
				}
				if time.Sleep(time.Minute); c.writes {
					f.writeAll(1)
				}
				c.change(f)
				f.tryToApply(time.Hour)
				if got := f.runningByHost(); f.runningTotal() != min(1, len(c.runs)) || c.runs != "" && got[c.runs] != 1 {
					f.t.Errorf("guests run on %v, want %q\n%s", got, c.runs, f.dump())
				}
				for file := range f.files() {
					if strings.Contains(file, "-probe-") {
						f.t.Errorf("%s is left", file)
					}
				}
			})
		})
	}
}

// A move that has waited long reuses the name of its last probe, which a mirror may have copied meanwhile.
func TestMirroredProbeProvesNothing(t *testing.T) {
	tier.Of(t, tier.CI)
	withIdentity(t, func(f *fleet) {
		f.setMode(1, spec.ModeDrain)
		f.interruptBefore("shared")
		op := f.rec.State().Running()[0]
		for token := range 8 {
			_, err := f.rec.Propose(t.Context(), state.Command{
				Step: &state.Step{Operation: op.ID, Epoch: op.Epoch, Step: fmt.Sprint(journal.StepProbe, token)},
			})
			f.must(err)
		}
		name := journal.Journal{Instance: f.only()}.ProbeName("7")
		probe := hypervisor.VolumeSpec{Name: name, Format: "raw", Bytes: 512}
		_, err := f.openHost(1).CreateVolume(t.Context(), hypervisor.Pool{Path: "/srv/vms", Shared: true}, probe)
		f.must(err)
		f.must(f.world.Do("mirror kvm2 /srv/vms"))
		f.must(f.world.Do("mirror kvm3 /srv/vms"))
		f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
			if step == "shared" && when == operation.After {
				t.Errorf("the mirror of %s has passed for the share", op.To)
			}
		}
		f.resumeWork()
		f.checkFailedWith(state.Migrate, "is not the storage")
	})
}

// The share changes between the plan and the restart.
func TestNoRestartShutsDownWhatCannotStart(t *testing.T) {
	tier.Of(t, tier.CI)
	for name, change := range map[string]func(*fleet){
		"reboot":            ask(plan.Ask{Action: plan.AskReboot, Instance: "instance.vm"}),
		"cold move":         ask(plan.Ask{Action: plan.AskMigrate, Instance: "instance.vm", Cold: true}),
		"resize":            (*fleet).grow,
		"rebuild":           (*fleet).newImage,
		"rescue":            (*fleet).rescue,
		"resize and detach": func(f *fleet) { f.grow(); f.detachAll() },
	} {
		t.Run(name, func(t *testing.T) {
			withIdentity(t, func(f *fleet) {
				f.volumes(1024, 0)
				f.apply()
				change(f)
				f.c.Halt()
				f.approve()
				f.kill()
				f.must(f.world.Do("touch kvm1 /srv/vms/" + f.rec.State().PoolMarker()))
				f.startController()
				time.Sleep(30 * time.Minute)
				if d := stampedDomains(f.world.Truth())[0]; !d.Power.Active() || d.Starts != 1 ||
					!strings.Contains(f.dump(), "chmod or chown") {
					f.t.Errorf("the guest is %s after %d starts\n%s", d.Power, d.Starts, f.dump())
				}
			})
		})
	}
}

// No other host contradicts one that has booted on an old copy, where autostart has started a guest that writes.
func TestAStrayRenewsNoIdentity(t *testing.T) {
	tier.Of(t, tier.CI)
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, true)
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.spec.Instances[0].Autostart = true
		f.apply()
		f.must(f.c.Housekeeping(t.Context()))
		was := f.identity()
		for _, line := range []string{"down kvm1", "stale kvm1 /srv/vms", "up kvm1"} {
			f.must(f.world.Do(line))
		}
		for range 2 {
			time.Sleep(time.Minute)
			time.AfterFunc(time.Second, func() { f.workByHand("kvm1", f.only().UUID, 8) })
			f.must(f.c.Housekeeping(t.Context()))
		}
		time.Sleep(time.Minute)
		if !was.Binds() || f.identity().Changed != was.Changed || !f.only().Stray {
			t.Errorf("the identity %+v is now %+v\n%s", was, f.identity(), f.dump())
		}
	})
}
