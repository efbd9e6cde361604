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

func (l *lab) checkFailedWith(action state.Action, text string) {
	l.t.Helper()
	if op := l.lastOperation(action); !strings.Contains(op.Error, text) {
		l.t.Errorf("want the error %q\n%s", text, l.dump())
	}
}

// emptyTrashBothWays lets the trash expire, and purges it too. It returns what was said.
func (l *lab) emptyTrashBothWays() string {
	time.Sleep(48 * time.Hour)
	expired := l.c.Housekeeping(l.t.Context())
	purged, err := l.purge("default")
	return fmt.Sprint(expired, purged.Kept, err)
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
	endings := map[string]func(*lab){
		"terminated": func(l *lab) { l.spec.Instances = nil },
		"migrated":   drainFirst,
	}
	for how, use := range usesOfAFile {
		for ending, end := range endings {
			for _, adopted := range []bool{false, true} {
				t.Run(fmt.Sprint(how, "/", ending, "/adopted=", adopted), func(t *testing.T) {
					inLab(t, func(t *testing.T, l *lab) {
						if adopted {
							l.wantAdopted(strangerWithOneDisk())
						} else {
							l.wantInstances(1)
						}
						l.applyOnFirst()
						in, _ := l.rec.State().Instances.Get(string(l.spec.Instances[0].Address))
						written := l.workByHand("kvm1", in.UUID, 7)
						other, err := use(l.world, in.Disks[0].Path)
						l.must(err)
						end(l)
						l.apply()
						if said := l.emptyTrashBothWays(); !strings.Contains(said, "domain other on kvm1 uses it") {
							t.Errorf("nothing names the user: %s\n%s", said, l.dump())
						}
						if got, err := l.world.ReadDisk("kvm1", other, 0); err != nil || got != written {
							t.Errorf("the other domain sees %v (%v), want %v", got, err, written)
						}
					})
				})
			}
		}
	}
}

func TestTrashLeavesAnotherFileOfTheSameName(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		def := stranger(1)
		l.wantAdopted(def)
		l.apply()
		blocks := l.spec.Instances
		l.spec.Instances = nil
		l.apply()
		h, pool := l.world.OpenDirect("kvm1"), l.poolOfFile(def.Disks[0].Path)
		l.must(h.DeleteVolume(t.Context(), pool, "old1.qcow2"))
		_, err := h.CreateVolume(t.Context(), pool,
			hypervisor.VolumeSpec{Name: "old1.qcow2", Format: "qcow2", Bytes: 10 << 30})
		l.must(err)
		l.spec.Instances = blocks
		l.do(plan.Ask{Action: plan.AskUndelete, Instance: "instance.old1"})
		l.checkFailedWith(state.Create, "was changed or replaced after it went to the trash")
		l.spec.Instances = nil
		l.apply()
		if said := l.emptyTrashBothWays(); !strings.Contains(said, "was changed or replaced") {
			t.Errorf("nothing is said of the file: %s", said)
		}
		if !l.fileIsThere(def.Disks[0].Path) || l.fileIsThere(def.Disks[1].Path) || l.rec.State().Trash.Len() > 0 {
			t.Errorf("the new file alone must stay: %+v, in the trash %v", l.world.Truth().Disks, l.trashedFiles())
		}
	})
}

// A revert that is abandoned on a fenced host leaves such a definition, and so does one that arrives late.
func TestTrashKeepsAChangedFileThatItsOwnerNames(t *testing.T) {
	for kept := range 2 {
		inLab(t, func(t *testing.T, l *lab) {
			def := strangerWithOneDisk()
			def.Name = "vm"
			l.wantAdopted(def)
			l.keepBackups()
			l.do(backUp)
			l.do(restoreLatest)
			written := map[string]sim.Data{l.only().Disks[0].Path: l.workByHand("kvm1", def.UUID, 6)}
			h, former := l.world.OpenDirect("kvm1"), def.Disks[0].Path
			l.must(h.DestroyDomain(t.Context(), def.UUID))
			stamp := l.domainOf(def).Definition.Stamp
			l.must(h.DefineDomain(t.Context(), def))
			l.must(h.SetStamp(t.Context(), def.UUID, stamp))
			written[former] = l.workByHand("kvm1", def.UUID, 7)
			l.must(h.DestroyDomain(t.Context(), def.UUID))
			if said := l.emptyTrashBothWays(); !strings.Contains(said, "novaplan resolve instance.vm") {
				t.Fatalf("nothing names the way out: %s", said)
			}
			copies := l.copiesOf("instance.vm").Copies
			if len(copies) != 2 {
				t.Fatalf("resolve offers %+v", copies)
			}
			l.resolve("instance.vm", copies[kept].Name)
			l.apply()
			l.checkGuestSees("instance.vm", written[copies[kept].Files[0].Path])
			if other := copies[1-kept].Files[0].Path; !l.isInTrash(written[other]) {
				t.Errorf("the trash lacks the writes to %s\n%s", other, l.dump())
			}
		})
	}
}

func TestTrashInAFolderThatBecameShared(t *testing.T) {
	for _, declared := range []bool{false, true} {
		inLab(t, func(t *testing.T, l *lab) {
			def := strangerWithOneDisk()
			l.wantAdopted(def)
			l.apply()
			l.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.old1"})
			written := l.workByHand("kvm2", def.UUID, 7)
			l.world.ShareFolder("/srv/vms")
			if declared {
				l.spec.Pools = []spec.Pool{l.spec.Pools[0]}
				l.spec.Pools[0].Shared = true
				l.apply()
			}
			l.emptyTrashBothWays()
			l.checkGuestSees("instance.old1", written)
		})
	}
}

func TestSharedTrashWaitsForEveryHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.applyOnFirst()
		root := l.root("instance.vm[0]")
		l.wantInstances(0)
		l.apply()
		l.world.SetCondition("kvm2", sim.Cut)
		if said := l.emptyTrashBothWays(); !strings.Contains(said, "kvm2 doesn't say") || !l.fileIsThere(root) {
			t.Errorf("while kvm2 is silent: %s", said)
		}
		l.setMode(2, spec.ModeFenced)
		l.apply()
		if said := l.emptyTrashBothWays(); l.fileIsThere(root) {
			t.Errorf("once kvm2 is known to be off: %s", said)
		}
	})
}

func TestSharedTrashWaitsForAFencedHostWithForeignDomains(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.applyOnFirst()
		root := l.root("instance.vm[0]")
		_, err := l.world.OpenDirect("kvm2").EnsurePool(t.Context(), hypervisor.Pool{Path: path.Dir(root), Shared: true})
		l.must(err)
		l.wantInstances(0)
		l.apply()
		_, err = l.world.CloneDisk("kvm2", "other", root)
		l.must(err)
		l.apply()
		l.world.SetCondition("kvm2", sim.Down)
		l.setMode(2, spec.ModeFenced)
		l.apply()
		if said := l.emptyTrashBothWays(); !strings.Contains(said, "kvm2 doesn't say") || !l.fileIsThere(root) {
			t.Errorf("while kvm2 is fenced: %s", said)
		}
		l.declareHostGone("host.kvm2")
		if said := l.emptyTrashBothWays(); l.fileIsThere(root) {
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
					l := newLab(t, 2, true)
					l.startController()
					defer l.kill()
					l.wantInstances(2)
					l.spec.Instances[0].Host, l.spec.Instances[1].Host = "host.kvm1", "host.kvm2"
					l.apply()
					root := l.root("instance.vm[1]")
					l.wantInstances(0)
					l.apply()
					if use != nil {
						_, err := use(l.world, root)
						l.must(err)
					}
					l.world.SetPoolUnmounted("kvm1", "/srv/vms", true)
					if hasOldCopy {
						l.world.LeaveOldCopy("kvm1", "/srv/vms")
					}
					said := l.emptyTrashBothWays()
					l.world.SetPoolUnmounted("kvm1", "/srv/vms", false)
					_, err := l.world.OpenDirect("kvm2").GetVolume(t.Context(),
						hypervisor.Pool{Path: "/srv/vms", Shared: true}, path.Base(root))
					if isUsed := use != nil; (err == nil) != isUsed || strings.Contains(said, "domain other") != isUsed {
						t.Errorf("the file: %v; the trash says %s", err, said)
					}
					for _, trash := range l.rec.State().Trash.All() {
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
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		l.applyOnFirst()
		root := l.root("instance.vm[0]")
		_, err := usesOfAFile["through a link to its folder"](l.world, root)
		l.must(err)
		l.wantInstances(0)
		l.apply()
		l.world.Link("kvm1", "/mnt/old", "/nowhere")
		if said := l.emptyTrashBothWays(); !strings.Contains(said, "may be in use: domain other") || !l.fileIsThere(root) {
			t.Errorf("the trash says %s", said)
		}
	})
}

// The first deletion arrives after a new leader has sent a second, and the guest is back on that host.
func TestLateDeletionOfAPurgeMissesTheReturnedGuest(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		def := strangerWithOneDisk()
		l.wantAdopted(def)
		l.apply()
		l.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.old1"})
		l.world.Inject(sim.Fault{Kind: sim.Late, Host: "kvm1", Method: "DeleteVolume", After: 12 * time.Hour, Times: 1})
		_, err := l.purge("default")
		l.must(err)
		l.kill()
		l.startController()
		_, err = l.purge("default")
		l.must(err)
		l.do(plan.Ask{Action: plan.AskMigrate, Instance: "instance.old1"})
		written := l.workByHand("kvm1", def.UUID, 7)
		time.Sleep(13 * time.Hour)
		l.checkGuestSees("instance.old1", written)
	})
}
