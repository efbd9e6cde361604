package reconcile_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// hostLoss is a way in which a guest goes on without the disks of its dead host.
type hostLoss struct{ setup, bringBack func(*fleet) }

func hostLosses() map[string]hostLoss {
	apply := func(f *fleet) { f.apply() }
	return map[string]hostLoss{
		"failover":   {replicatedOnFirst, apply},
		"adopted":    {adoptedAndReplicated, apply},
		"with a TPM": {func(f *fleet) { f.tpm(); replicatedOnFirst(f) }, apply},
		"restore": {
			func(f *fleet) { managedOnFirst(f); f.do(backUp); f.writeAll(2) }, func(f *fleet) { f.do(restoreLatest) },
		},
	}
}

// A block with on_host_loss = "rebuild" has given its data up, so nobody is asked. The trash keeps it as after any rebuild.
func TestRebuildElsewhereCanBeReverted(t *testing.T) {
	inFailoverFleet(t, func(f *fleet) {
		f.spec.Flavors[0].Ephemeral = 1024
		f.wantInstances(1)
		f.expendable()
		f.applyOnFirst()
		f.writeAll(2)
	}, func(f *fleet, _, newest []sim.Data) {
		f.killHost(1)
		f.apply()
		f.passDays(3)
		f.reviveFirst()
		f.apply()
		f.expectHeld()
		f.do(revertLatest)
		f.checkSees("after the revert", newest)
	})
}

// afterHostLoss runs a test once the dead host is back for a week. newest is what the guest had written there.
func afterHostLoss(t *testing.T, loss hostLoss, test func(f *fleet, newest []sim.Data)) {
	inFailoverFleet(t, loss.setup, func(f *fleet, _, newest []sim.Data) {
		f.killHost(1)
		loss.bringBack(f)
		f.expectHeld("once kvm1 is back")
		f.reviveFirst()
		f.apply()
		f.passDays(7)
		f.expectHeld("goes back to them")
		test(f, newest)
	})
}

// restoreBeside copies the only held disks into a new guest with the first one's kinds of disks, and returns its data.
func (f *fleet) restoreBeside() (all []sim.Data) {
	f.t.Helper()
	source := f.rec.State().TrashAsSnapshots()[f.expectHeld("-trash")[0]]
	twin := spec.Instance{
		Address: "instance.twin", Name: "twin", Flavor: "flavor.small", Image: "image.debian", Pool: "pool.vms",
		State: spec.Running, ShutdownTimeout: time.Minute,
	}
	for n, p := range source.Parts {
		if p.Of.Name != "root" && p.Of.Name != "ephemeral" {
			a := spec.NewAddress("volume", "twin"+state.DeclaredVolumeSuffix(n))
			f.spec.Volumes = append(f.spec.Volumes,
				spec.Volume{Address: a, Name: a.Label(), Size: spec.MiB(p.Disk.MiB()), Pool: "pool.vms"})
			twin.Attach = append(twin.Attach, spec.Attach{Volume: a})
		}
	}
	f.spec.Instances = append(f.spec.Instances, twin)
	time.Sleep(time.Second)
	f.apply()
	f.do(plan.Ask{Action: plan.AskRestore, Instance: twin.Address, Snapshot: string(source.Address)})
	in, _ := f.rec.State().Instances.Get(string(twin.Address))
	for _, d := range in.BackedUpDisks() {
		data, err := f.world.ReadFile(f.hostName(in.Host), d.Path)
		f.must(err)
		all = append(all, data)
	}
	return all
}

func TestNewerDisksWaitForADecision(t *testing.T) {
	tier.Of(t, tier.CI)
	for name, loss := range hostLosses() {
		t.Run(name+"/revert", func(t *testing.T) {
			afterHostLoss(t, loss, func(f *fleet, newest []sim.Data) {
				f.do(revertLatest)
				f.checkSees("after the revert", newest)
				f.expectHeld()
				f.passDays(2)
				if files := f.trashedFiles(); len(files) > 0 {
					f.t.Errorf("the trash keeps %v", files)
				}
			})
		})
		t.Run(name+"/second guest", func(t *testing.T) {
			afterHostLoss(t, loss, func(f *fleet, newest []sim.Data) {
				running := f.writeAll(3)
				if got := f.restoreBeside(); !slices.Equal(got, newest) {
					f.t.Errorf("the second guest has %v, want %v\n%s", got, newest, f.dump())
				}
				f.expectHeld()
				f.must(f.c.Takeover(f.t.Context(), nil, nil, "test"))
				f.checkPlanEmpty()
				if got := f.readAll(); !slices.Equal(got, running) || f.runningTotal() != 2 {
					f.t.Errorf("the first guest has %v, want %v\n%s", got, running, f.dump())
				}
			})
		})
	}
}

func TestSecondGuestGetsTheLayersOfHeldDisks(t *testing.T) {
	tier.Of(t, tier.CI)
	onLeftLayers(t, func(g *movingGuest) {
		const swap = 1
		newest := slices.Delete(slices.Clone(g.want), swap, swap+1)
		g.failOverAndReturn(2)
		if got := g.restoreBeside(); !slices.Equal(got, newest) {
			g.t.Errorf("the second guest has %v, want %v\n%s", got, newest, g.dump())
		}
	})
}

func TestSecondGuestIsRefusedADiskBelowAnExternalSnapshot(t *testing.T) {
	tier.Of(t, tier.CI)
	loss := hostLosses()["failover"]
	loss.setup = func(f *fleet) {
		replicatedOnFirst(f)
		_, err := f.world.SnapshotDisks("kvm1", f.only().UUID, "nightly")
		f.must(err)
		f.writeAll(3)
	}
	afterHostLoss(t, loss, func(f *fleet, _ []sim.Data) {
		f.restoreBeside()
		f.checkFailedWith(state.RebuildOrRestore, "root: ")
		f.checkFailedWith(state.RebuildOrRestore, "is an overlay on its disk")
		f.expectHeld("-trash")
	})
}

func TestNewerDisksOutlastTheirGuest(t *testing.T) {
	tier.Of(t, tier.CI)
	afterHostLoss(t, hostLosses()["failover"], func(f *fleet, newest []sim.Data) {
		f.renameInstances()
		f.apply()
		f.expectHeld("revert 'instance.vm_renamed[0]'")
		f.spec.Instances, f.spec.Volumes, f.spec.Moved = nil, nil, nil
		f.apply()
		f.passDays(40) // Unused images are evicted meanwhile.
		if got := f.restoreBeside(); !slices.Equal(got, newest) {
			f.t.Errorf("the new guest has %v, want %v\n%s", got, newest, f.dump())
		}
	})
}

func TestEachFailoverHoldsItsOwnDisks(t *testing.T) {
	tier.Of(t, tier.CI)
	afterHostLoss(t, hostLosses()["failover"], func(f *fleet, newest []sim.Data) {
		first := f.expectHeld("-trash")[0]
		f.nextRound()
		f.writeAll(3)
		f.killHost(2)
		f.apply()
		f.passDays(2)
		f.do(plan.Ask{Action: plan.AskRevert, Instance: "instance.vm", Name: first})
		f.checkSees("after the revert of the first failover", newest)
		f.expectHeld("once kvm2 is back")
	})
}

func TestNewerDisksOfAGoneHostAreGivenUpByName(t *testing.T) {
	tier.Of(t, tier.CI)
	inFailoverFleet(t, replicatedOnFirst, func(f *fleet, _, _ []sim.Data) {
		f.killHost(1)
		f.apply()
		f.declareFirstGone()
		f.spec.Hosts = f.spec.Hosts[1:]
		f.spec.Instances[0].Replica, f.spec.Instances[0].OnHostLoss = nil, ""
		f.apply()
		f.passDays(3)
		f.expectHeld("kvm1 is off for good, so run `novaplan trash delete")
		_, err := f.purge("default")
		f.must(err)
		if files := f.trashedFiles(); len(files) > 0 {
			f.t.Errorf("the trash keeps %v", files)
		}
	})
}

// The record forgets the operation after a day, while the disks wait for their host.
func TestUpgradeHoldsWhatDeadHostsHaveLeft(t *testing.T) {
	tier.Of(t, tier.CI)
	for name, days := range map[string]int{"failover": 3, "restore": 0} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, loss := newFleet(t, 2, false), hostLosses()[name]
				f.startController()
				defer func() { f.kill() }()
				loss.setup(f)
				newest := f.readAll()
				f.killHost(1)
				loss.bringBack(f)
				f.passDays(days)
				f.reviveFirst()
				f.apply()
				f.rewriteRecord(func(st *state.State) {
					for _, trash := range st.Trash.All() {
						trash.Newer = false
					}
					st.Level = 13 // Its releases held nothing.
					*st = st.Raised()
				})
				f.passDays(7)
				if got := f.restoreBeside(); !slices.Equal(got, newest) {
					t.Errorf("the second guest has %v, want %v\n%s", got, newest, f.dump())
				}
			})
		})
	}
}
