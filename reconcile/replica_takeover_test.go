package reconcile_test

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// partnerFleet has a guest with a root disk and a volume on kvm1. Its replica on kvm2 lacks its last writes.
type partnerFleet struct {
	*fleet
	newest []sim.Data
}

func inPartnerFleet(t *testing.T, test func(partnerFleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := partnerFleet{fleet: newFleet(t, 2, false)}
		f.world.UseExactMarks()
		f.startController()
		defer func() { f.kill() }()
		f.wantInstances(1)
		f.volumes(1024, 0)
		f.applyOnFirst()
		f.spec.Instances[0].Replica = &spec.Replica{Interval: time.Minute}
		f.apply()
		f.writeAll(1)
		f.runRound()
		f.newest = f.writeAll(2)
		test(f)
	})
}

func (f partnerFleet) runRound() {
	f.t.Helper()
	time.Sleep(2 * time.Minute)
	f.must(f.c.RunDueRounds(f.t.Context(), func(spec.Address, planner.RoundStatus) {}))
	if c, why := f.rec.State().UsableReplica(f.only()); c == nil {
		f.t.Fatalf("after a round, %s\n%s", why, f.dump())
	}
}

func (f partnerFleet) bases() (files []string) {
	for _, file := range f.rec.State().ReplicaOf(f.only()).Copy.Files() {
		files = append(files, file.Path)
	}
	return files
}

// swapHosts drains kvm1, whose disks become the replica.
func (f partnerFleet) swapHosts() {
	f.t.Helper()
	f.setMode(1, spec.ModeDrain)
	f.apply()
	f.setMode(1, spec.ModeActive)
	f.apply()
	if !f.lastOperation(state.Migrate).OntoReplica || f.only().Host != "host.kvm2" {
		f.t.Fatalf("it hasn't moved onto its replica\n%s", f.dump())
	}
}

// defineOnReplica gives kvm2 the definition that an undone move onto the replica may leave there.
func (f partnerFleet) defineOnReplica() {
	in, st := *f.only(), f.rec.State()
	def, replica := f.definitionOf(in.UUID), st.ReplicaOf(&in).Copy
	in.Host, in.Generation = replica.Host, in.Generation+1
	in.Disks, def.Disks = slices.Clone(in.Disks), slices.Clone(def.Disks)
	for _, d := range replica.Disks {
		in.Disks[slices.IndexFunc(in.Disks, func(has state.Disk) bool { return has.Path == d.Of })].Path = d.Base
		def.Disks[slices.IndexFunc(def.Disks, func(has hypervisor.Disk) bool { return has.Path == d.Of })].Path = d.Base
	}
	var err error
	def.Stamp, err = operation.Stamp(st, &in, "")
	f.must(err)
	f.must(f.openHost(2).DefineDomain(f.t.Context(), def))
}

func (f partnerFleet) wantInTrash(files []string, want bool) {
	f.t.Helper()
	for _, file := range files {
		if slices.Contains(f.trashedFiles(), file) != want {
			f.t.Errorf("%s is in the trash: %t", file, !want)
		}
	}
}

// checkStartsAnew requires that the guest goes on with its own disks, gets a new replica, and leaves no file behind.
func (f partnerFleet) checkStartsAnew() {
	f.t.Helper()
	f.apply()
	f.runRound()
	for _, trash := range f.rec.State().Trash.All() {
		if trash.IsHeldLeftover() {
			_, err := f.c.EmptyTrash(f.t.Context(), planner.PurgeRequest{Trash: []string{trash.ID}, Confirmed: "default"})
			f.must(err)
		}
	}
	f.passDays(2)
	f.checkSees("in the end", f.newest)
	if f.checkPlanEmpty(); f.rec.State().Trash.Len() > 0 {
		f.t.Errorf("the trash keeps %v", f.trashedFiles())
	}
}

func TestTakeoverLeavesARecordedReplicaAlone(t *testing.T) {
	inPartnerFleet(t, func(f partnerFleet) {
		bases := f.bases()
		if notes := f.takeover(); len(notes) > 0 || !slices.Equal(f.bases(), bases) {
			f.t.Errorf("it says %q, and the replica is %v", notes, f.bases())
		}
	})
}

func TestReplicaOfALostRecordGoesToTheTrash(t *testing.T) {
	for name, before := range map[string]func(partnerFleet){
		"as it was made": func(partnerFleet) {}, "former disks with their layers": partnerFleet.swapHosts,
	} {
		t.Run(name, func(t *testing.T) {
			inPartnerFleet(t, func(f partnerFleet) {
				before(f)
				bases := f.bases()
				f.loseRecord()
				notes := f.takeover()
				if len(notes) != 1 || !strings.Contains(notes[0], "the replicas of instance.vm[0] go to the trash") {
					f.t.Errorf("it says %q", notes)
				}
				f.wantInTrash(bases, true)
				all, err := f.c.Trash(f.t.Context())
				if err != nil || len(all) != 1 || all[0].What != "files of a replica, or former disks" || all[0].Back != "" {
					f.t.Errorf("the trash lists %+v: %v", all, err)
				}
				f.checkStartsAnew()
			})
		})
	}
}

func TestHeldDisksOutliveTheRecord(t *testing.T) {
	afterHostLoss(t, hostLosses()["failover"], func(f *fleet, _ []sim.Data) {
		held := f.trashedFiles()
		f.loseRecord()
		f.takeover()
		f.apply()
		f.passDays(7)
		for _, file := range held {
			if disk.RoleOf(path.Base(file)) != hypervisor.DiskConfig && !slices.Contains(f.filesOn("kvm1"), file) {
				f.t.Errorf("%s was deleted unasked", file)
			}
		}
		f.expectHeld("save what you need")
	})
}

func TestReplicaThatMayBeTheOnlyCopyIsOnlyNamed(t *testing.T) {
	for name, lose := range map[string]func(partnerFleet){
		"no domain": func(f partnerFleet) { f.loseDomains() },
		"no disk": func(f partnerFleet) {
			f.stopByHand(f.only().Address)
			f.must(f.world.DeleteFiles("kvm1", f.only().Disks[0].Path))
		},
	} {
		t.Run(name, func(t *testing.T) {
			inPartnerFleet(t, func(f partnerFleet) {
				bases := f.bases()
				lose(f)
				f.loseRecord()
				notes := fmt.Sprint(f.takeover())
				if !strings.Contains(notes, path.Base(bases[0])) || !strings.Contains(notes, "may be half merged") {
					f.t.Errorf("it says %s", notes)
				}
				f.wantInTrash(bases, false)
			})
		})
	}
}

func TestArchiveFromBeforeTheReplicaBecameTheDisks(t *testing.T) {
	inPartnerFleet(t, func(f partnerFleet) {
		archive, disks := f.rec.State(), f.bases()
		f.swapHosts()
		former := f.bases()
		f.newest = f.writeAll(3)
		f.kill()
		f.restore(archive)
		f.must(f.c.RunDueRounds(f.t.Context(), func(spec.Address, planner.RoundStatus) {}))
		f.passDays(2)
		f.takeover()
		f.wantInTrash(disks, false)
		f.wantInTrash(former, true)
		f.checkStartsAnew()
	})
}

func TestLateDefinitionOnAReplicaIsNotTheGuest(t *testing.T) {
	t.Run("takeover", func(t *testing.T) {
		inPartnerFleet(t, func(f partnerFleet) {
			f.defineOnReplica()
			f.must(f.openHost(1).DestroyDomain(f.t.Context(), f.only().UUID))
			f.must(f.openHost(1).UndefineDomain(f.t.Context(), f.only().UUID))
			f.takeover()
			f.apply()
			f.checkSees("after the takeover", f.newest)
		})
	})
	t.Run("lost record", func(t *testing.T) {
		inPartnerFleet(t, func(f partnerFleet) {
			f.defineOnReplica()
			f.must(f.openHost(1).DestroyDomain(f.t.Context(), f.only().UUID))
			f.loseRecord()
			f.takeover()
			f.checkFrozen("may have only its replica")
			f.apply()
			f.resolve("instance.vm[0]", "kvm1")
			f.apply()
			f.checkSees("after the choice", f.newest)
		})
	})
	t.Run("resolve", func(t *testing.T) {
		inPartnerFleet(t, func(f partnerFleet) {
			bases := f.bases()
			f.defineOnReplica()
			all := f.copiesOf("instance.vm[0]")
			if there := all.Find("kvm2"); there.Refusal == "" || !strings.Contains(there.Origin, "its replica") {
				f.t.Errorf("the replica is offered as %+v", there)
			}
			if effects := fmt.Sprint(all.Find("kvm1").Effects); strings.Contains(effects, bases[0]) {
				f.t.Errorf("keeping the guest's disks: %s", effects)
			}
			f.resolve("instance.vm[0]", "kvm1")
			f.wantInTrash(bases, false)
			f.runRound()
			f.checkSees("after the choice", f.newest)
		})
	})
}

func TestResolveKeepsTheLayersOfALostDomain(t *testing.T) {
	inPartnerFleet(t, func(f partnerFleet) {
		f.setMode(1, spec.ModeDrain)
		f.interruptBefore("settle")
		f.newest = f.writeAll(3)
		f.loseDomains()
		f.setMode(1, spec.ModeActive)
		f.withoutLoop(func() {
			var name string
			for _, c := range f.copiesOf("instance.vm[0]").Copies {
				if c.Integrity == wire.CopyComplete && f.contentOf(c) != f.newest[0] {
					f.t.Errorf("%+v counts as complete, and lacks the last writes", c)
				} else if c.Integrity == wire.CopyComplete {
					name = c.Name
				}
			}
			f.resolve("instance.vm[0]", name)
		})
		f.checkStartsAnew()
	})
}

func TestLostDiskAdviceNamesTheReplica(t *testing.T) {
	inPartnerFleet(t, func(f partnerFleet) {
		root := f.bases()[0]
		f.stopByHand(f.only().Address)
		f.must(f.world.DeleteFiles("kvm1", f.only().Disks[0].Path))
		f.checkWarns("its replica on kvm2 has that of", "novaplan restore -replica", "without the replica, ")
		f.do(plan.Ask{Action: plan.AskRebuild, Instance: "instance.vm"})
		time.Sleep(12 * time.Hour)
		f.must(f.c.Housekeeping(f.t.Context()))
		if !slices.Contains(f.filesOn("kvm2"), root) {
			f.t.Error("the only copy of the lost disk wasn't kept like a disk")
		}
	})
}

func TestReplicaCountsOnceInItsPool(t *testing.T) {
	inPartnerFleet(t, func(f partnerFleet) {
		seen, err := f.c.Observe(f.t.Context(), nil)
		f.must(err)
		got := slices.Sorted(maps.Keys(seen.Hosts["host.kvm2"].Written))
		if !slices.Equal(got, slices.Sorted(slices.Values(f.bases()))) {
			f.t.Errorf("%v count as written, and not as other files", got)
		}
	})
}

func TestFormerDisksKeepTheirImageAndLoseTheirLabel(t *testing.T) {
	inPartnerFleet(t, func(f partnerFleet) {
		volume, _ := f.rec.State().Volumes.Get("volume.data[0]")
		label := operation.VolumeLabel(f.rec.State(), volume)
		f.swapHosts()
		f.must(label.Write(f.t.Context(), f.openHost(1), disk.HostPool(volume.Pool)))
		f.passDays(9)
		files := fmt.Sprint(f.filesOn("kvm1"))
		if !strings.Contains(files, debianFile) || strings.Contains(files, label.Name()) {
			f.t.Errorf("the replica's host has %s", files)
		}
		if idle := f.rec.State().IdleImages(); slices.ContainsFunc(idle, func(c *state.CachedImage) bool {
			return c.Host == "host.kvm1"
		}) {
			f.t.Errorf("its image counts as unused: %+v", idle[0])
		}
	})
}

func TestFormerFileOfAnAdoptedGuestIsOnlyNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := partnerFleet{fleet: newFleet(t, 2, false)}
		f.startController()
		defer func() { f.kill() }()
		adoptedAndReplicated(f.fleet)
		former := f.only().Disks[0].Path
		f.swapHosts()
		f.loseRecord()
		notes := fmt.Sprint(f.takeover())
		if !strings.Contains(notes, "on kvm1 no domain has "+path.Base(former)) {
			t.Errorf("it says %s", notes)
		}
		f.wantInTrash([]string{former}, false)
	})
}
