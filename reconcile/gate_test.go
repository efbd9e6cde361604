package reconcile_test

import (
	"fmt"
	"maps"
	"path"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// strangerWithOneDisk is a stranger that moves quickly, because no raw file has to be streamed.
func strangerWithOneDisk() hypervisor.Definition {
	def := stranger(1)
	def.Disks = def.Disks[:1]
	return def
}

// usesOfAFile are ways in which a foreign domain of kvm1 can use a file of /srv/vms. Each returns that domain.
var usesOfAFile = map[string]func(w *sim.World, file string) (string, error){
	"as a disk":         func(w *sim.World, file string) (string, error) { return w.DefineForeign("kvm1", "other", file) },
	"as a backing file": func(w *sim.World, file string) (string, error) { return w.CloneDisk("kvm1", "other", file) },
	"with a double slash": func(w *sim.World, file string) (string, error) {
		return w.DefineForeign("kvm1", "other", "/srv/vms//"+path.Base(file))
	},
	"through a link to its folder": func(w *sim.World, file string) (string, error) {
		w.Link("kvm1", "/mnt/old", "/srv/vms")
		return w.DefineForeign("kvm1", "other", "/mnt/old/"+path.Base(file))
	},
	"as a backing file through a link": func(w *sim.World, file string) (string, error) {
		w.Link("kvm1", "/templates/golden.qcow2", file)
		return w.CloneDisk("kvm1", "other", "/templates/golden.qcow2")
	},
}

func TestFileThatAnotherDomainUsesStays(t *testing.T) {
	endings := map[string]func(*fleet){
		"terminated": func(f *fleet) { f.spec.Instances = nil },
		"migrated":   drainFirst,
	}
	for how, use := range usesOfAFile {
		for ending, end := range endings {
			for _, adopted := range []bool{false, true} {
				t.Run(fmt.Sprint(how, "/", ending, "/adopted=", adopted), func(t *testing.T) {
					inFleet(t, func(t *testing.T, f *fleet) {
						if adopted {
							f.wantAdopted(strangerWithOneDisk())
						} else {
							f.wantInstances(1)
						}
						f.applyOnFirst()
						in, _ := f.rec.State().Instances.Get(string(f.spec.Instances[0].Address))
						written := f.workByHand("kvm1", in.UUID, 7)
						other, err := use(f.world, in.Disks[0].Path)
						f.must(err)
						end(f)
						f.apply()
						if said := f.emptyTrashBothWays(); !strings.Contains(said, "domain other on kvm1 uses it") {
							t.Errorf("nothing names the user: %s\n%s", said, f.dump())
						}
						if got, err := f.world.ReadDisk("kvm1", other, 0); err != nil || got != written {
							t.Errorf("the other domain sees %v (%v), want %v", got, err, written)
						}
					})
				})
			}
		}
	}
}

func TestTrashLeavesAnotherFileOfTheSameName(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		def := stranger(1)
		f.wantAdopted(def)
		f.apply()
		blocks := f.spec.Instances
		f.spec.Instances = nil
		f.apply()
		h, pool := f.world.OpenDirect("kvm1"), f.poolOfFile(def.Disks[0].Path)
		f.must(h.DeleteVolume(t.Context(), pool, "old1.qcow2"))
		_, err := h.CreateVolume(t.Context(), pool,
			hypervisor.VolumeSpec{Name: "old1.qcow2", Format: "qcow2", Bytes: 10 << 30})
		f.must(err)
		f.spec.Instances = blocks
		f.do(plan.Ask{Action: plan.AskUndelete, Instance: "instance.old1"})
		f.checkFailedWith(state.Create, "was changed or replaced after it went to the trash")
		f.spec.Instances = nil
		f.apply()
		if said := f.emptyTrashBothWays(); !strings.Contains(said, "was changed or replaced") {
			t.Errorf("nothing is said of the file: %s", said)
		}
		if !f.fileIsThere(def.Disks[0].Path) || f.fileIsThere(def.Disks[1].Path) || f.rec.State().Trash.Len() > 0 {
			t.Errorf("the new file alone must stay: %+v, in the trash %v", f.world.Truth().Disks, f.trashedFiles())
		}
	})
}

// A revert that is abandoned on a fenced host leaves such a definition, and so does one that arrives late.
func TestTrashKeepsAChangedFileThatItsOwnerNames(t *testing.T) {
	for kept := range 2 {
		inFleet(t, func(t *testing.T, f *fleet) {
			def := strangerWithOneDisk()
			def.Name = "vm"
			f.wantAdopted(def)
			f.keepBackups()
			f.do(backUp)
			f.do(restoreLatest)
			synctest.Wait() // The controller's work after the restore must not overlap the edits by hand.
			written := map[string]sim.Data{f.only().Disks[0].Path: f.workByHand("kvm1", def.UUID, 6)}
			h, former := f.world.OpenDirect("kvm1"), def.Disks[0].Path
			f.must(h.DestroyDomain(t.Context(), def.UUID))
			stamp := f.domainOf(def).Definition.Stamp
			f.must(h.DefineDomain(t.Context(), def))
			f.must(h.SetStamp(t.Context(), def.UUID, stamp))
			written[former] = f.workByHand("kvm1", def.UUID, 7)
			f.must(h.DestroyDomain(t.Context(), def.UUID))
			if said := f.emptyTrashBothWays(); !strings.Contains(said, "novaplan resolve instance.vm") {
				t.Fatalf("nothing names the way out: %s", said)
			}
			copies := f.copiesOf("instance.vm").Copies
			if len(copies) != 2 {
				t.Fatalf("resolve offers %+v", copies)
			}
			f.resolve("instance.vm", copies[kept].Name)
			f.apply()
			f.checkGuestSees("instance.vm", written[copies[kept].Files[0].Path])
			if other := copies[1-kept].Files[0].Path; !f.isInTrash(written[other]) {
				t.Errorf("the trash lacks the writes to %s\n%s", other, f.dump())
			}
		})
	}
}

func TestTrashInAFolderThatBecameShared(t *testing.T) {
	for _, declared := range []bool{false, true} {
		inFleet(t, func(t *testing.T, f *fleet) {
			def := strangerWithOneDisk()
			f.wantAdopted(def)
			f.apply()
			f.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.old1"})
			written := f.workByHand("kvm2", def.UUID, 7)
			f.world.ShareFolder("/srv/vms")
			if declared {
				f.spec.Pools = []spec.Pool{f.spec.Pools[0]}
				f.spec.Pools[0].Shared = true
				f.apply()
			}
			f.emptyTrashBothWays()
			f.checkGuestSees("instance.old1", written)
		})
	}
}

// Two hosts have a former file of the guest under one name, and only the first is due when their folder gets shared.
func TestSharedNamesakesStayAsLongAsTheLater(t *testing.T) {
	tier.Of(t, tier.CI)
	inFleet(t, func(t *testing.T, f *fleet) {
		def := strangerWithOneDisk()
		f.wantAdopted(def)
		f.apply()
		f.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.old1"})
		time.Sleep(spec.DefaultTrashRetention / 2)
		f.do(plan.Ask{Action: plan.AskSnapshot, Instance: "instance.old1", Name: "copy"})
		f.do(plan.Ask{Action: plan.AskRestore, Instance: "instance.old1", Snapshot: "copy"})
		f.world.ShareFolder("/srv/vms")
		f.spec.Pools[0].Shared = true
		f.apply()
		time.Sleep(spec.DefaultTrashRetention/2 + time.Hour)
		f.must(f.c.Housekeeping(t.Context()))
		if !f.fileIsThere(def.Disks[0].Path) {
			t.Error("the file is deleted before its time")
		}
	})
}

func TestSharedTrashWaitsForEveryHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.applyOnFirst()
		root := f.root("instance.vm[0]")
		f.wantInstances(0)
		f.apply()
		f.world.SetCondition("kvm2", sim.Cut)
		if said := f.emptyTrashBothWays(); !strings.Contains(said, "kvm2 doesn't say") || !f.fileIsThere(root) {
			t.Errorf("while kvm2 is silent: %s", said)
		}
		f.setMode(2, spec.ModeFenced)
		f.apply()
		if said := f.emptyTrashBothWays(); f.fileIsThere(root) {
			t.Errorf("once kvm2 is known to be off: %s", said)
		}
	})
}

func TestSharedTrashWaitsForAFencedHostWithForeignDomains(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.applyOnFirst()
		root := f.root("instance.vm[0]")
		_, err := f.world.OpenDirect("kvm2").EnsurePool(t.Context(), hypervisor.Pool{Path: path.Dir(root), Shared: true})
		f.must(err)
		f.wantInstances(0)
		f.apply()
		_, err = f.world.CloneDisk("kvm2", "other", root)
		f.must(err)
		f.apply()
		f.world.SetCondition("kvm2", sim.Down)
		f.setMode(2, spec.ModeFenced)
		f.apply()
		if said := f.emptyTrashBothWays(); !strings.Contains(said, "kvm2 doesn't say") || !f.fileIsThere(root) {
			t.Errorf("while kvm2 is fenced: %s", said)
		}
		f.declareHostGone("host.kvm2")
		if said := f.emptyTrashBothWays(); f.fileIsThere(root) {
			t.Errorf("once kvm2 is gone for good: %s", said)
		}
	})
}

// The paths that a host's domains name lead nowhere while it lacks the share, or to an old copy below the mount point.
func TestSharedTrashWaitsForAHostThatLacksTheShare(t *testing.T) {
	tier.Of(t, tier.CI)
	uses := maps.Clone(usesOfAFile)
	uses["not at all"] = nil
	for how, use := range uses {
		for _, hasOldCopy := range []bool{false, true} {
			t.Run(fmt.Sprint(how, "/old copy=", hasOldCopy), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := newFleet(t, 2, true)
					f.startController()
					defer f.kill()
					f.wantInstances(2)
					f.spec.Instances[0].Host, f.spec.Instances[1].Host = "host.kvm1", "host.kvm2"
					f.apply()
					root := f.root("instance.vm[1]")
					f.wantInstances(0)
					f.apply()
					if use != nil {
						_, err := use(f.world, root)
						f.must(err)
					}
					f.world.SetPoolUnmounted("kvm1", "/srv/vms", true)
					if hasOldCopy {
						f.world.LeaveOldCopy("kvm1", "/srv/vms")
					}
					said := f.emptyTrashBothWays()
					f.world.SetPoolUnmounted("kvm1", "/srv/vms", false)
					_, err := f.world.OpenDirect("kvm2").GetVolume(t.Context(),
						hypervisor.Pool{Path: "/srv/vms", Shared: true}, path.Base(root))
					if isUsed := use != nil; (err == nil) != isUsed || strings.Contains(said, "domain other") != isUsed {
						t.Errorf("the file: %v; the trash says %s", err, said)
					}
					for _, trash := range f.rec.State().Trash.All() {
						if trash.Purged != nil {
							t.Errorf("%s can't be undeleted after a deletion that was refused", trash.Instance)
						}
					}
				})
			})
		}
	}
}

// The host sees the pool, but its domain goes through a second mount of it, which is down.
func TestTrashKeepsAFileWhoseNameEndsADeadPath(t *testing.T) {
	tier.Of(t, tier.CI)
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		f.applyOnFirst()
		root := f.root("instance.vm[0]")
		_, err := usesOfAFile["through a link to its folder"](f.world, root)
		f.must(err)
		f.wantInstances(0)
		f.apply()
		f.world.Link("kvm1", "/mnt/old", "/nowhere")
		if said := f.emptyTrashBothWays(); !strings.Contains(said, "may be in use: domain other") || !f.fileIsThere(root) {
			t.Errorf("the trash says %s", said)
		}
	})
}

// The first deletion arrives after a new leader has sent a second, and the guest is back on that host.
func TestLateDeletionOfAPurgeMissesTheReturnedGuest(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		def := strangerWithOneDisk()
		f.wantAdopted(def)
		f.apply()
		f.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.old1"})
		f.world.Inject(sim.Fault{Kind: sim.Late, Host: "kvm1", Method: "DeleteVolume", After: 12 * time.Hour, Times: 1})
		_, err := f.purge("default")
		f.must(err)
		f.kill()
		f.startController()
		_, err = f.purge("default")
		f.must(err)
		f.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.old1"})
		written := f.workByHand("kvm1", def.UUID, 7)
		time.Sleep(13 * time.Hour)
		f.checkGuestSees("instance.old1", written)
	})
}
