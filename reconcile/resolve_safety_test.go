package reconcile_test

import (
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

func TestResolveSparesTheKeptFileOnAnUndeclaredShare(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		in := f.runningGuest()
		f.world.ShareFolder(path.Dir(in.Disks[0].Path))
		f.migrateByHand(in, 1, 2)
		f.resolve(in.Address, "kvm2")
		if files := f.trashedFiles(); len(files) > 0 {
			t.Errorf("the trash has %v, on which the guest runs", files)
		}
	})
}

func TestResolveTakesNoUnmountedShareForLost(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.spec.Pools[0].Shared = true
		in := f.runningGuest()
		f.migrateByHand(in, 1, 2)
		f.world.SetPoolUnmounted("kvm1", path.Dir(in.Disks[0].Path), true)
		f.checkKeepRefused(f.copiesOf(in.Address), "kvm1", "mount")
		if f.resolve(in.Address, "kvm2"); f.runningTotal() != 1 {
			t.Errorf("guests run on %v", f.runningByHost())
		}
	})
}

func TestResolveDistrustsAnotherMachine(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.offAtBothEnds("kvm1")
		f.world.Reinstall("kvm2")
		f.world.Wipe("kvm2")
		f.world.ReplaceBoard("kvm2")
		all := f.copiesOf(f.only().Address)
		if there := all.Find("kvm2"); there.Domain != "unknown" || there.Files[0].Missing {
			t.Errorf("the new machine speaks for the previous one: %+v", there)
		}
		f.checkKeepRefused(all, "kvm1", "`novaplan takeover`")
		t.Log(f.c.Takeover(t.Context(), new(f.copySpec()), nil, "test")) // It leaves the choice to resolve.
		f.resolve(f.only().Address, "kvm1")
	})
}

func TestResolveTakesNoSecondBlockForASecondGuest(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		in, twin := f.runningGuest(), f.spec.Hosts[0]
		twin.Address, twin.Name = "host.twin", "twin"
		f.spec.Hosts = append(f.spec.Hosts, twin)
		f.tryToApply(time.Minute)
		if f.checkKeepRefused(f.copiesOf(in.Address), "kvm1", "same machine"); f.runningTotal() != 1 {
			t.Errorf("guests run on %v", f.runningByHost())
		}
	})
}

func TestADiscardedCopyWaitsForItsFencedHost(t *testing.T) {
	for name, freeze := range map[string]func(*fleet){
		"complete": func(f *fleet) { f.workAtSourceAfterMove() },
		"unproven": func(f *fleet) { f.offAtBothEnds("kvm1") },
	} {
		t.Run(name, func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *fleet) {
				freeze(f)
				address := f.only().Address
				f.world.SetCondition("kvm2", sim.Down)
				other := *f.copiesOf(address).Find("kvm2")
				want := f.contentOf(other)
				f.kill()
				var reverts []string
				f.withoutLoop(func() {
					f.setMode(2, spec.ModeFenced)
					f.approve()
					reverts = f.resolve(address, "kvm1").Reverts
				})
				f.passDays(3)
				f.world.SetCondition("kvm2", sim.Up)
				f.setMode(1, spec.ModeActive)
				f.setMode(2, spec.ModeActive)
				f.apply()
				f.must(f.c.Housekeeping(t.Context()))
				if f.contentOf(other) != want || (name == "complete") != (len(reverts) == 1) {
					t.Fatalf("reverts %v\n%s", reverts, f.dump())
				}
				for _, entry := range reverts {
					f.do(plan.Ask{Action: plan.AskRevert, Instance: address, Name: entry})
					f.checkGuestSees(address, want)
				}
			})
		})
	}
}

func TestAnOverlayThatIsWrittenDuringItsMergeIsPurged(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		in := f.runningGuest()
		f.snapshotByHand(in)
		f.must(f.world.Do("fail kvm1 MirrorDisk x1"))
		all := f.copiesOf(in.Address)
		if _, err := f.keep(all, all.Copies[1].ID); err == nil {
			t.Fatal("the fault wasn't met")
		}
		f.passDays(1)
		want := f.workByHand("kvm1", in.UUID, 5)
		f.resolve(in.Address, "")
		f.passDays(3)
		f.checkResolved(want, 0)
		for _, d := range f.world.Truth().Disks {
			if strings.HasSuffix(d.Path, ".pre") || d.Path == in.Disks[0].Path {
				t.Errorf("%s stays", d.Path)
			}
		}
	})
}

func TestResolveStartsNoGuestWhileTheSiteIsDown(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		in := f.runningGuest()
		f.must(f.openHost(1).SaveDomain(t.Context(), f.snapshotByHand(in).uuid))
		f.mustCommit(state.Command{SetSite: &state.SetSite{Site: &state.Site{Stage: state.SiteDown}}})
		all := f.copiesOf(in.Address)
		f.checkKeepRefused(all, all.Copies[1].Name, "`novaplan site start`")
		if f.runningTotal() > 0 || !all.Copies[1].Newest {
			t.Errorf("guests run on %v: %+v", f.runningByHost(), all)
		}
	})
}

// A migration deletes its source. The leader changes after the call has failed, or while it waits for the answer.
func TestResolveKnowsOfAnEarlierLeadersDeletion(t *testing.T) {
	for _, kind := range []sim.FaultKind{sim.Late, sim.Delay} {
		inFleet(t, func(t *testing.T, f *fleet) {
			in := f.runningGuest()
			ask(plan.Ask{Action: plan.AskMigrate, Instance: in.Address})(f)
			f.world.Inject(sim.Fault{Kind: sim.Delay, Host: "kvm1", Method: "DeleteVolume", Times: 1}) // the config drive
			f.world.Inject(sim.Fault{Kind: kind, Host: "kvm1", Method: "DeleteVolume", After: 5 * time.Minute})
			f.approve()
			time.Sleep(10 * time.Second)
			f.kill()
			f.world.ClearFaults("*")
			var want sim.Data
			f.withoutLoop(func() {
				source := f.copiesOf(in.Address).Find("kvm1")
				if source == nil {
					t.Fatal(f.dump())
				}
				if want = f.contentOf(*source); !strings.Contains(strings.Join(source.Effects, " "), "copied into a new disk") {
					t.Errorf("%s: %q", kind, source.Effects)
				}
				f.resolve(in.Address, "kvm1")
			})
			f.checkResolved(want, 0)
		})
	}
}

// The record has an adopted guest's overlays, which somebody commits, and a late definition names its former root.
func TestResolveOffersTheFileBelowACommittedOverlay(t *testing.T) {
	for _, origin := range []string{"below its missing overlays", "as its domain there has it"} {
		inFleet(t, func(t *testing.T, f *fleet) {
			adoptedAndBackedUp(f)
			f.apply()
			former := f.only().Disks[0].Path
			f.do(restoreLatest)
			in, h := f.only(), f.world.OpenDirect("kvm1")
			base, snapshot := in.Disks[0].Path, f.snapshotByHand(in)
			f.must(f.c.Housekeeping(t.Context()))
			f.commitByHand(snapshot)
			f.must(h.DestroyDomain(t.Context(), in.UUID))
			f.must(h.RepointDisks(t.Context(), in.UUID, []hypervisor.DiskRename{{From: base, To: former}}))
			all := f.copiesOf(in.Address).Copies
			at := slices.IndexFunc(all, func(c wire.Copy) bool { return strings.Contains(c.Origin, origin) })
			if at < 0 {
				t.Fatalf("no copy is %s: %+v", origin, all)
			}
			if f.resolve(in.Address, all[at].Name); slices.Contains(f.trashedFiles(), base) {
				t.Errorf("%s is in the trash, although only its name suggests that it is the guest's", base)
			}
			if f.apply(); all[at].Files[0].Path != former {
				f.checkGuestSees(in.Address, snapshot.written)
			}
		})
	}
}
