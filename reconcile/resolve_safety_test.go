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
	inLab(t, func(t *testing.T, l *lab) {
		in := l.runningGuest()
		l.world.ShareFolder(path.Dir(in.Disks[0].Path))
		l.migrateByHand(in, 1, 2)
		l.resolve(in.Address, "kvm2")
		if files := l.trashedFiles(); len(files) > 0 {
			t.Errorf("the trash has %v, on which the guest runs", files)
		}
	})
}

func TestResolveTakesNoUnmountedShareForLost(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.spec.Pools[0].Shared = true
		in := l.runningGuest()
		l.migrateByHand(in, 1, 2)
		l.world.SetPoolUnmounted("kvm1", path.Dir(in.Disks[0].Path), true)
		l.checkKeepRefused(l.copiesOf(in.Address), "kvm1", "mount")
		if l.resolve(in.Address, "kvm2"); l.runningTotal() != 1 {
			t.Errorf("guests run on %v", l.runningByHost())
		}
	})
}

func TestResolveDistrustsAnotherMachine(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.offAtBothEnds("kvm1")
		l.world.Reinstall("kvm2")
		l.world.Wipe("kvm2")
		l.world.ReplaceBoard("kvm2")
		all := l.copiesOf(l.only().Address)
		if there := all.Find("kvm2"); there.Domain != "unknown" || there.Files[0].Missing {
			t.Errorf("the new machine speaks for the previous one: %+v", there)
		}
		l.checkKeepRefused(all, "kvm1", "`novaplan takeover`")
		t.Log(l.c.Takeover(t.Context(), new(l.copySpec()), nil, "test")) // It leaves the choice to resolve.
		l.resolve(l.only().Address, "kvm1")
	})
}

func TestResolveTakesNoSecondBlockForASecondGuest(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		in, twin := l.runningGuest(), l.spec.Hosts[0]
		twin.Address, twin.Name = "host.twin", "twin"
		l.spec.Hosts = append(l.spec.Hosts, twin)
		l.tryToApply(time.Minute)
		if l.checkKeepRefused(l.copiesOf(in.Address), "kvm1", "same machine"); l.runningTotal() != 1 {
			t.Errorf("guests run on %v", l.runningByHost())
		}
	})
}

func TestADiscardedCopyWaitsForItsFencedHost(t *testing.T) {
	for name, freeze := range map[string]func(*lab){
		"complete": func(l *lab) { l.workAtSourceAfterMove() },
		"unproven": func(l *lab) { l.offAtBothEnds("kvm1") },
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				freeze(l)
				address := l.only().Address
				l.world.SetCondition("kvm2", sim.Down)
				other := *l.copiesOf(address).Find("kvm2")
				want := l.contentOf(other)
				l.kill()
				var reverts []string
				l.withoutLoop(func() {
					l.setMode(2, spec.ModeFenced)
					l.approve()
					reverts = l.resolve(address, "kvm1").Reverts
				})
				l.passDays(3)
				l.world.SetCondition("kvm2", sim.Up)
				l.setMode(1, spec.ModeActive)
				l.setMode(2, spec.ModeActive)
				l.apply()
				l.must(l.c.Housekeeping(t.Context()))
				if l.contentOf(other) != want || (name == "complete") != (len(reverts) == 1) {
					t.Fatalf("reverts %v\n%s", reverts, l.dump())
				}
				for _, entry := range reverts {
					l.do(plan.Ask{Action: plan.AskRevert, Instance: address, Name: entry})
					l.checkGuestSees(address, want)
				}
			})
		})
	}
}

func TestAnOverlayThatIsWrittenDuringItsMergeIsPurged(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		in := l.runningGuest()
		l.snapshotByHand(in)
		l.must(l.world.Do("fail kvm1 MirrorDisk x1"))
		all := l.copiesOf(in.Address)
		if _, err := l.keep(all, all.Copies[1].ID); err == nil {
			t.Fatal("the fault wasn't met")
		}
		l.passDays(1)
		want := l.workByHand("kvm1", in.UUID, 5)
		l.resolve(in.Address, "")
		l.passDays(3)
		l.checkResolved(want, 0)
		for _, d := range l.world.Truth().Disks {
			if strings.HasSuffix(d.Path, ".pre") || d.Path == in.Disks[0].Path {
				t.Errorf("%s stays", d.Path)
			}
		}
	})
}

func TestResolveStartsNoGuestWhileTheSiteIsDown(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		in := l.runningGuest()
		l.must(l.openHost(1).SaveDomain(t.Context(), l.snapshotByHand(in).uuid))
		l.mustCommit(state.Command{SetSite: &state.SetSite{Site: &state.Site{Stage: state.SiteDown}}})
		all := l.copiesOf(in.Address)
		l.checkKeepRefused(all, all.Copies[1].Name, "`novaplan site start`")
		if l.runningTotal() > 0 || !all.Copies[1].Newest {
			t.Errorf("guests run on %v: %+v", l.runningByHost(), all)
		}
	})
}

// A migration deletes its source. The leader changes after the call has failed, or while it waits for the answer.
func TestResolveKnowsOfAnEarlierLeadersDeletion(t *testing.T) {
	for _, kind := range []sim.FaultKind{sim.Late, sim.Delay} {
		inLab(t, func(t *testing.T, l *lab) {
			in := l.runningGuest()
			ask(plan.Ask{Action: plan.AskMigrate, Instance: in.Address})(l)
			l.world.Inject(sim.Fault{Kind: sim.Delay, Host: "kvm1", Method: "DeleteVolume", Times: 1}) // the config drive
			l.world.Inject(sim.Fault{Kind: kind, Host: "kvm1", Method: "DeleteVolume", After: 5 * time.Minute})
			l.approve()
			time.Sleep(10 * time.Second)
			l.kill()
			l.world.ClearFaults("*")
			var want sim.Data
			l.withoutLoop(func() {
				source := l.copiesOf(in.Address).Find("kvm1")
				if source == nil {
					t.Fatal(l.dump())
				}
				if want = l.contentOf(*source); !strings.Contains(strings.Join(source.Effects, " "), "copied into a new disk") {
					t.Errorf("%s: %q", kind, source.Effects)
				}
				l.resolve(in.Address, "kvm1")
			})
			l.checkResolved(want, 0)
		})
	}
}

// The record has an adopted guest's overlays, which somebody commits, and a late definition names its former root.
func TestResolveOffersTheFileBelowACommittedOverlay(t *testing.T) {
	for _, origin := range []string{"below its missing overlays", "as its domain there has it"} {
		inLab(t, func(t *testing.T, l *lab) {
			adoptedAndBackedUp(l)
			l.apply()
			former := l.only().Disks[0].Path
			l.do(restoreLatest)
			in, h := l.only(), l.world.OpenDirect("kvm1")
			base, snapshot := in.Disks[0].Path, l.snapshotByHand(in)
			l.must(l.c.Housekeeping(t.Context()))
			l.commitByHand(snapshot)
			l.must(h.DestroyDomain(t.Context(), in.UUID))
			l.must(h.RepointDisks(t.Context(), in.UUID, []hypervisor.DiskRename{{From: base, To: former}}))
			all := l.copiesOf(in.Address).Copies
			at := slices.IndexFunc(all, func(c wire.Copy) bool { return strings.Contains(c.Origin, origin) })
			if at < 0 {
				t.Fatalf("no copy is %s: %+v", origin, all)
			}
			if l.resolve(in.Address, all[at].Name); slices.Contains(l.trashedFiles(), base) {
				t.Errorf("%s is in the trash, although only its name suggests that it is the guest's", base)
			}
			if l.apply(); all[at].Files[0].Path != former {
				l.checkGuestSees(in.Address, snapshot.written)
			}
		})
	}
}
