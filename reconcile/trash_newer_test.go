package reconcile_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// hostLoss is a way in which a guest goes on without the disks of its dead host.
type hostLoss struct{ setup, bringBack func(*lab) }

func hostLosses() map[string]hostLoss {
	apply := func(l *lab) { l.apply() }
	return map[string]hostLoss{
		"failover":   {replicatedOnFirst, apply},
		"adopted":    {adoptedAndReplicated, apply},
		"with a TPM": {func(l *lab) { l.tpm(); replicatedOnFirst(l) }, apply},
		"restore": {
			func(l *lab) { managedOnFirst(l); l.do(backUp); l.writeAll(2) }, func(l *lab) { l.do(restoreLatest) },
		},
	}
}

// A block with on_host_loss = "rebuild" has given its data up, so nobody is asked. The trash keeps it as after any rebuild.
func TestRebuildElsewhereCanBeReverted(t *testing.T) {
	inFailoverLab(t, func(l *lab) {
		l.spec.Flavors[0].Ephemeral = 1024
		l.wantInstances(1)
		l.expendable()
		l.applyOnFirst()
		l.writeAll(2)
	}, func(l *lab, _, newest []sim.Data) {
		l.killHost(1)
		l.apply()
		l.passDays(3)
		l.reviveFirst()
		l.apply()
		l.expectHeld()
		l.do(revertLatest)
		l.checkSees("after the revert", newest)
	})
}

// afterHostLoss runs a test once the dead host is back for a week. newest is what the guest had written there.
func afterHostLoss(t *testing.T, loss hostLoss, test func(l *lab, newest []sim.Data)) {
	inFailoverLab(t, loss.setup, func(l *lab, _, newest []sim.Data) {
		l.killHost(1)
		loss.bringBack(l)
		l.expectHeld("once kvm1 is back")
		l.reviveFirst()
		l.apply()
		l.passDays(7)
		l.expectHeld("goes back to them")
		test(l, newest)
	})
}

// expectHeld checks the remedies of the items about held disks, and returns the names of their entries.
func (l *lab) expectHeld(remedies ...string) (names []string) {
	l.t.Helper()
	var got []string
	for _, item := range attention.Find(attention.Input{State: l.rec.State(), Now: time.Now()}).Items {
		if item.Kind == attention.CopyHeld {
			got, names = append(got, item.Remedy), append(names, item.Detail)
		}
	}
	if !slices.EqualFunc(got, remedies, strings.Contains) {
		l.t.Fatalf("the held disks have the remedies %q, want %q\n%s", got, remedies, l.dump())
	}
	return names
}

// restoreBeside copies the only held disks into a new guest with the first one's kinds of disks, and returns its data.
func (l *lab) restoreBeside() (all []sim.Data) {
	l.t.Helper()
	source := l.rec.State().TrashAsSnapshots()[l.expectHeld("-trash")[0]]
	twin := spec.Instance{
		Address: "instance.twin", Name: "twin", Flavor: "flavor.small", Image: "image.debian", Pool: "pool.vms",
		State: spec.Running, ShutdownTimeout: time.Minute,
	}
	for n, p := range source.Parts {
		if p.Of.Name != "root" && p.Of.Name != "ephemeral" {
			a := spec.NewAddress("volume", "twin"+state.DeclaredVolumeSuffix(n))
			l.spec.Volumes = append(l.spec.Volumes,
				spec.Volume{Address: a, Name: a.Label(), Size: spec.MiB(p.Disk.MiB()), Pool: "pool.vms"})
			twin.Attach = append(twin.Attach, spec.Attach{Volume: a})
		}
	}
	l.spec.Instances = append(l.spec.Instances, twin)
	time.Sleep(time.Second)
	l.apply()
	l.do(plan.Ask{Action: plan.AskRestore, Instance: twin.Address, Snapshot: string(source.Address)})
	in, _ := l.rec.State().Instances.Get(string(twin.Address))
	for _, d := range in.BackedUpDisks() {
		data, err := l.world.ReadFile(l.hostName(in.Host), d.Path)
		l.must(err)
		all = append(all, data)
	}
	return all
}

func TestNewerDisksWaitForADecision(t *testing.T) {
	tier.Of(t, tier.CI)
	for name, loss := range hostLosses() {
		t.Run(name+"/revert", func(t *testing.T) {
			afterHostLoss(t, loss, func(l *lab, newest []sim.Data) {
				l.do(revertLatest)
				l.checkSees("after the revert", newest)
				l.expectHeld()
				l.passDays(2)
				if files := l.trashedFiles(); len(files) > 0 {
					l.t.Errorf("the trash keeps %v", files)
				}
			})
		})
		t.Run(name+"/second guest", func(t *testing.T) {
			afterHostLoss(t, loss, func(l *lab, newest []sim.Data) {
				running := l.writeAll(3)
				if got := l.restoreBeside(); !slices.Equal(got, newest) {
					l.t.Errorf("the second guest has %v, want %v\n%s", got, newest, l.dump())
				}
				l.expectHeld()
				l.must(l.c.Takeover(l.t.Context(), nil, nil, "test"))
				l.checkPlanEmpty()
				if got := l.readAll(); !slices.Equal(got, running) || l.runningTotal() != 2 {
					l.t.Errorf("the first guest has %v, want %v\n%s", got, running, l.dump())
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
	loss.setup = func(l *lab) {
		replicatedOnFirst(l)
		_, err := l.world.SnapshotDisks("kvm1", l.only().UUID, "nightly")
		l.must(err)
		l.writeAll(3)
	}
	afterHostLoss(t, loss, func(l *lab, _ []sim.Data) {
		l.restoreBeside()
		l.checkFailedWith(state.Rebuild, "root: ")
		l.checkFailedWith(state.Rebuild, "is an overlay on its disk")
		l.expectHeld("-trash")
	})
}

func TestNewerDisksOutlastTheirGuest(t *testing.T) {
	tier.Of(t, tier.CI)
	afterHostLoss(t, hostLosses()["failover"], func(l *lab, newest []sim.Data) {
		l.renameInstances()
		l.apply()
		l.expectHeld("revert 'instance.vm_renamed[0]'")
		l.spec.Instances, l.spec.Volumes, l.spec.Moved = nil, nil, nil
		l.apply()
		l.passDays(40) // Unused images are evicted meanwhile.
		if got := l.restoreBeside(); !slices.Equal(got, newest) {
			l.t.Errorf("the new guest has %v, want %v\n%s", got, newest, l.dump())
		}
	})
}

func TestEachFailoverHoldsItsOwnDisks(t *testing.T) {
	tier.Of(t, tier.CI)
	afterHostLoss(t, hostLosses()["failover"], func(l *lab, newest []sim.Data) {
		first := l.expectHeld("-trash")[0]
		l.nextRound()
		l.writeAll(3)
		l.killHost(2)
		l.apply()
		l.passDays(2)
		l.do(plan.Ask{Action: plan.AskRevert, Instance: "instance.vm", Name: first})
		l.checkSees("after the revert of the first failover", newest)
		l.expectHeld("once kvm2 is back")
	})
}

func TestNewerDisksOfAGoneHostAreGivenUpByName(t *testing.T) {
	tier.Of(t, tier.CI)
	inFailoverLab(t, replicatedOnFirst, func(l *lab, _, _ []sim.Data) {
		l.killHost(1)
		l.apply()
		l.declareFirstGone()
		l.spec.Hosts = l.spec.Hosts[1:]
		l.spec.Instances[0].Replica, l.spec.Instances[0].OnHostLoss = nil, ""
		l.apply()
		l.passDays(3)
		l.expectHeld("kvm1 is off for good, so run `novaplan trash delete")
		_, err := l.purge("default")
		l.must(err)
		if files := l.trashedFiles(); len(files) > 0 {
			l.t.Errorf("the trash keeps %v", files)
		}
	})
}

// The record forgets the operation after a day, while the disks wait for their host.
func TestUpgradeHoldsWhatDeadHostsHaveLeft(t *testing.T) {
	tier.Of(t, tier.CI)
	for name, days := range map[string]int{"failover": 3, "restore": 0} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, loss := newLab(t, 2, false), hostLosses()[name]
				l.startController()
				defer func() { l.kill() }()
				loss.setup(l)
				newest := l.readAll()
				l.killHost(1)
				loss.bringBack(l)
				l.passDays(days)
				l.reviveFirst()
				l.apply()
				l.rewriteRecord(func(st *state.State) {
					for _, trash := range st.Trash.All() {
						trash.Newer = false
					}
					st.Level = 13 // Its releases held nothing.
					*st = st.Raised()
				})
				l.passDays(7)
				if got := l.restoreBeside(); !slices.Equal(got, newest) {
					t.Errorf("the second guest has %v, want %v\n%s", got, newest, l.dump())
				}
			})
		})
	}
}
