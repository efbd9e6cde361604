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

// partnerLab has a guest with a root disk and a volume on kvm1. Its replica on kvm2 lacks its last writes.
type partnerLab struct {
	*lab
	newest []sim.Data
}

func inPartnerLab(t *testing.T, test func(partnerLab)) {
	synctest.Test(t, func(t *testing.T) {
		l := partnerLab{lab: newLab(t, 2, false)}
		l.world.UseExactMarks()
		l.startController()
		defer func() { l.kill() }()
		l.wantInstances(1)
		l.volumes(1024, 0)
		l.applyOnFirst()
		l.spec.Instances[0].Replica = &spec.Replica{Interval: time.Minute}
		l.apply()
		l.writeAll(1)
		l.runRound()
		l.newest = l.writeAll(2)
		test(l)
	})
}

func (l partnerLab) runRound() {
	l.t.Helper()
	time.Sleep(2 * time.Minute)
	l.must(l.c.RunDueRounds(l.t.Context(), func(spec.Address, planner.RoundStatus) {}))
	if c, why := l.rec.State().UsableReplica(l.only()); c == nil {
		l.t.Fatalf("after a round, %s\n%s", why, l.dump())
	}
}

func (l partnerLab) bases() (files []string) {
	for _, f := range l.rec.State().ReplicaOf(l.only()).Copy.Files() {
		files = append(files, f.Path)
	}
	return files
}

// swapHosts drains kvm1, whose disks become the replica.
func (l partnerLab) swapHosts() {
	l.t.Helper()
	l.setMode(1, spec.ModeDrain)
	l.apply()
	l.setMode(1, spec.ModeActive)
	l.apply()
	if !l.lastOperation(state.Migrate).OntoReplica || l.only().Host != "host.kvm2" {
		l.t.Fatalf("it hasn't moved onto its replica\n%s", l.dump())
	}
}

// defineOnReplica gives kvm2 the definition that an undone move onto the replica may leave there.
func (l partnerLab) defineOnReplica() {
	in, st := *l.only(), l.rec.State()
	def, replica := l.definitionOf(in.UUID), st.ReplicaOf(&in).Copy
	in.Host, in.Generation = replica.Host, in.Generation+1
	in.Disks, def.Disks = slices.Clone(in.Disks), slices.Clone(def.Disks)
	for _, d := range replica.Disks {
		in.Disks[slices.IndexFunc(in.Disks, func(has state.Disk) bool { return has.Path == d.Of })].Path = d.Base
		def.Disks[slices.IndexFunc(def.Disks, func(has hypervisor.Disk) bool { return has.Path == d.Of })].Path = d.Base
	}
	var err error
	def.Stamp, err = operation.Stamp(st, &in, "")
	l.must(err)
	l.must(l.openHost(2).DefineDomain(l.t.Context(), def))
}

func (l partnerLab) wantInTrash(files []string, want bool) {
	l.t.Helper()
	for _, file := range files {
		if slices.Contains(l.trashedFiles(), file) != want {
			l.t.Errorf("%s is in the trash: %t", file, !want)
		}
	}
}

// checkStartsAnew requires that the guest goes on with its own disks, gets a new replica, and leaves no file behind.
func (l partnerLab) checkStartsAnew() {
	l.t.Helper()
	l.apply()
	l.runRound()
	for _, trash := range l.rec.State().Trash.All() {
		if trash.IsHeldLeftover() {
			_, err := l.c.EmptyTrash(l.t.Context(), planner.PurgeRequest{Trash: []string{trash.ID}, Confirmed: "default"})
			l.must(err)
		}
	}
	l.passDays(2)
	l.checkSees("in the end", l.newest)
	if l.checkPlanEmpty(); l.rec.State().Trash.Len() > 0 {
		l.t.Errorf("the trash keeps %v", l.trashedFiles())
	}
}

func TestTakeoverLeavesARecordedReplicaAlone(t *testing.T) {
	inPartnerLab(t, func(l partnerLab) {
		bases := l.bases()
		if notes := l.takeover(); len(notes) > 0 || !slices.Equal(l.bases(), bases) {
			l.t.Errorf("it says %q, and the replica is %v", notes, l.bases())
		}
	})
}

func TestReplicaOfALostRecordGoesToTheTrash(t *testing.T) {
	for name, before := range map[string]func(partnerLab){
		"as it was made": func(partnerLab) {}, "former disks with their layers": partnerLab.swapHosts,
	} {
		t.Run(name, func(t *testing.T) {
			inPartnerLab(t, func(l partnerLab) {
				before(l)
				bases := l.bases()
				l.loseRecord()
				notes := l.takeover()
				if len(notes) != 1 || !strings.Contains(notes[0], "the replicas of instance.vm[0] go to the trash") {
					l.t.Errorf("it says %q", notes)
				}
				l.wantInTrash(bases, true)
				all, err := l.c.Trash(l.t.Context())
				if err != nil || len(all) != 1 || all[0].What != "files of a replica, or former disks" || all[0].Back != "" {
					l.t.Errorf("the trash lists %+v: %v", all, err)
				}
				l.checkStartsAnew()
			})
		})
	}
}

func TestHeldDisksOutliveTheRecord(t *testing.T) {
	afterHostLoss(t, hostLosses()["failover"], func(l *lab, _ []sim.Data) {
		held := l.trashedFiles()
		l.loseRecord()
		l.takeover()
		l.apply()
		l.passDays(7)
		for _, file := range held {
			if disk.RoleOf(path.Base(file)) != hypervisor.DiskConfig && !slices.Contains(l.filesOn("kvm1"), file) {
				l.t.Errorf("%s was deleted unasked", file)
			}
		}
		l.expectHeld("save what you need")
	})
}

func TestReplicaThatMayBeTheOnlyCopyIsOnlyNamed(t *testing.T) {
	for name, lose := range map[string]func(partnerLab){
		"no domain": func(l partnerLab) { l.loseDomains() },
		"no disk": func(l partnerLab) {
			l.stopByHand(l.only().Address)
			l.must(l.world.DeleteFiles("kvm1", l.only().Disks[0].Path))
		},
	} {
		t.Run(name, func(t *testing.T) {
			inPartnerLab(t, func(l partnerLab) {
				bases := l.bases()
				lose(l)
				l.loseRecord()
				notes := fmt.Sprint(l.takeover())
				if !strings.Contains(notes, path.Base(bases[0])) || !strings.Contains(notes, "may be half merged") {
					l.t.Errorf("it says %s", notes)
				}
				l.wantInTrash(bases, false)
			})
		})
	}
}

func TestArchiveFromBeforeTheReplicaBecameTheDisks(t *testing.T) {
	inPartnerLab(t, func(l partnerLab) {
		archive, disks := l.rec.State(), l.bases()
		l.swapHosts()
		former := l.bases()
		l.newest = l.writeAll(3)
		l.kill()
		l.restore(archive)
		l.must(l.c.RunDueRounds(l.t.Context(), func(spec.Address, planner.RoundStatus) {}))
		l.passDays(2)
		l.takeover()
		l.wantInTrash(disks, false)
		l.wantInTrash(former, true)
		l.checkStartsAnew()
	})
}

func TestLateDefinitionOnAReplicaIsNotTheGuest(t *testing.T) {
	t.Run("takeover", func(t *testing.T) {
		inPartnerLab(t, func(l partnerLab) {
			l.defineOnReplica()
			l.must(l.openHost(1).DestroyDomain(l.t.Context(), l.only().UUID))
			l.must(l.openHost(1).UndefineDomain(l.t.Context(), l.only().UUID))
			l.takeover()
			l.apply()
			l.checkSees("after the takeover", l.newest)
		})
	})
	t.Run("lost record", func(t *testing.T) {
		inPartnerLab(t, func(l partnerLab) {
			l.defineOnReplica()
			l.must(l.openHost(1).DestroyDomain(l.t.Context(), l.only().UUID))
			l.loseRecord()
			l.takeover()
			l.checkFrozen("may have only its replica")
			l.apply()
			l.resolve("instance.vm[0]", "kvm1")
			l.apply()
			l.checkSees("after the choice", l.newest)
		})
	})
	t.Run("resolve", func(t *testing.T) {
		inPartnerLab(t, func(l partnerLab) {
			bases := l.bases()
			l.defineOnReplica()
			all := l.copiesOf("instance.vm[0]")
			if there := all.Find("kvm2"); there.Refusal == "" || !strings.Contains(there.Origin, "its replica") {
				l.t.Errorf("the replica is offered as %+v", there)
			}
			if effects := fmt.Sprint(all.Find("kvm1").Effects); strings.Contains(effects, bases[0]) {
				l.t.Errorf("keeping the guest's disks: %s", effects)
			}
			l.resolve("instance.vm[0]", "kvm1")
			l.wantInTrash(bases, false)
			l.runRound()
			l.checkSees("after the choice", l.newest)
		})
	})
}

func TestResolveKeepsTheLayersOfALostDomain(t *testing.T) {
	inPartnerLab(t, func(l partnerLab) {
		l.setMode(1, spec.ModeDrain)
		l.interruptBefore("settle")
		l.newest = l.writeAll(3)
		l.loseDomains()
		l.setMode(1, spec.ModeActive)
		l.withoutLoop(func() {
			var name string
			for _, c := range l.copiesOf("instance.vm[0]").Copies {
				if c.Integrity == wire.CopyComplete && l.contentOf(c) != l.newest[0] {
					l.t.Errorf("%+v counts as complete, and lacks the last writes", c)
				} else if c.Integrity == wire.CopyComplete {
					name = c.Name
				}
			}
			l.resolve("instance.vm[0]", name)
		})
		l.checkStartsAnew()
	})
}

func TestLostDiskAdviceNamesTheReplica(t *testing.T) {
	inPartnerLab(t, func(l partnerLab) {
		root := l.bases()[0]
		l.stopByHand(l.only().Address)
		l.must(l.world.DeleteFiles("kvm1", l.only().Disks[0].Path))
		l.checkWarns("its replica on kvm2 has that of", "novaplan restore -replica", "without the replica, ")
		l.do(plan.Ask{Action: plan.AskRebuild, Instance: "instance.vm"})
		time.Sleep(12 * time.Hour)
		l.must(l.c.Housekeeping(l.t.Context()))
		if !slices.Contains(l.filesOn("kvm2"), root) {
			l.t.Error("the only copy of the lost disk wasn't kept like a disk")
		}
	})
}

func TestReplicaCountsOnceInItsPool(t *testing.T) {
	inPartnerLab(t, func(l partnerLab) {
		seen, err := l.c.Observe(l.t.Context(), nil)
		l.must(err)
		got := slices.Sorted(maps.Keys(seen.Hosts["host.kvm2"].Written))
		if !slices.Equal(got, slices.Sorted(slices.Values(l.bases()))) {
			l.t.Errorf("%v count as written, and not as other files", got)
		}
	})
}

func TestFormerDisksKeepTheirImageAndLoseTheirLabel(t *testing.T) {
	inPartnerLab(t, func(l partnerLab) {
		volume, _ := l.rec.State().Volumes.Get("volume.data[0]")
		label := operation.VolumeLabel(l.rec.State(), volume)
		l.swapHosts()
		l.must(label.Write(l.t.Context(), l.openHost(1), disk.HostPool(volume.Pool)))
		l.passDays(9)
		files := fmt.Sprint(l.filesOn("kvm1"))
		if !strings.Contains(files, debianFile) || strings.Contains(files, label.Name()) {
			l.t.Errorf("the replica's host has %s", files)
		}
		if idle := l.rec.State().IdleImages(); slices.ContainsFunc(idle, func(c *state.CachedImage) bool {
			return c.Host == "host.kvm1"
		}) {
			l.t.Errorf("its image counts as unused: %+v", idle[0])
		}
	})
}

func TestFormerFileOfAnAdoptedGuestIsOnlyNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := partnerLab{lab: newLab(t, 2, false)}
		l.startController()
		defer func() { l.kill() }()
		adoptedAndReplicated(l.lab)
		former := l.only().Disks[0].Path
		l.swapHosts()
		l.loseRecord()
		notes := fmt.Sprint(l.takeover())
		if !strings.Contains(notes, "on kvm1 no domain has "+path.Base(former)) {
			t.Errorf("it says %s", notes)
		}
		l.wantInTrash([]string{former}, false)
	})
}
