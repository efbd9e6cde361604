package reconcile_test

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// A takeover records what has happened to a volume since an archive was saved, whether or not its old file is left.
func TestArchiveOlderThanAVolume(t *testing.T) {
	detach := func(f *fleet) { f.spec.Instances[0].Attach = nil }
	move := func(f *fleet) { f.spec.Volumes[0].Pool = "pool.other" }
	remove := func(f *fleet) { f.volumes(0) }
	add := func(f *fleet) { f.volumes(1024, 0); detach(f) }
	for name, c := range map[string]struct{ before, after []func(*fleet) }{
		"detached":           {nil, []func(*fleet){detach}},
		"moved":              {[]func(*fleet){detach}, []func(*fleet){move}},
		"moved in use":       {nil, []func(*fleet){move}},
		"moved and detached": {nil, []func(*fleet){move, detach}},
		"made anew":          {[]func(*fleet){detach}, []func(*fleet){remove, add}},
		"detached and anew":  {nil, []func(*fleet){remove, add}},
	} {
		for _, days := range []int{0, 3} {
			t.Run(fmt.Sprint(name, "/days=", days), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := fleetWithAVolume(t, c.before...)
					defer func() { f.kill() }()
					old := f.rec.State()
					f.applyEach(c.after...)
					f.must(f.c.Housekeeping(t.Context()))
					f.passDays(days)
					want, _ := f.rec.State().Volumes.Get("volume.data[0]")
					f.kill()
					f.restore(old)
					f.takeover()
					if has, _ := f.rec.State().Volumes.Get("volume.data[0]"); has.UUID != want.UUID ||
						has.Path != want.Path || has.Instance != want.Instance {
						t.Errorf("the record has\n%+v, want\n%+v", has, want)
					}
					if ids := f.approve(); len(ids) > 0 { // The archive's revision lacks the later edits.
						t.Errorf("recording the edits takes operations\n%s", f.dump())
					}
					f.checkNothingToDo()
				})
			})
		}
	}
}

func TestArchiveOlderThanTheRenameOfAVolume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := fleetWithAVolume(t, func(f *fleet) { f.spec.Instances[0].Attach = nil })
		defer func() { f.kill() }()
		old := f.rec.State()
		f.spec.Moved = []spec.Moved{{From: "volume.data[0]", To: "volume.other"}}
		f.spec.Volumes[0].Address = "volume.other"
		f.apply()
		f.passDays(1)
		f.kill()
		f.restore(old)
		if f.takeover(); f.rec.State().Volumes.Len() != 1 {
			t.Errorf("one file is %d volumes", f.rec.State().Volumes.Len())
		}
		f.apply()
		f.checkConverged()
	})
}

// What was renamed since the archive stays one thing, and the plan asks for the moved block if that is gone.
func TestArchiveOlderThanARename(t *testing.T) {
	renameVolume := func(f *fleet) {
		f.spec.Moved = []spec.Moved{{From: "volume.data[0]", To: "volume.other"}}
		f.spec.Volumes[0].Address, f.spec.Instances[0].Attach = "volume.other", []spec.Attach{{Volume: "volume.other"}}
	}
	renameGuest := func(f *fleet) {
		f.spec.Moved = []spec.Moved{{From: f.spec.Instances[0].Address, To: "instance.other"}}
		f.spec.Instances[0].Address = "instance.other"
	}
	detach := func(f *fleet) { f.spec.Instances[0].Attach = nil }
	shelve := func(f *fleet) { f.spec.Instances[0].State = spec.Shelved }
	start := func(f *fleet) { f.spec.Instances[0].State = spec.Running }
	stop := func(f *fleet) { f.spec.Instances[0].State = spec.Stopped }
	for name, c := range map[string]struct{ before, after []func(*fleet) }{
		"attached volume": {nil, []func(*fleet){renameVolume, stop, start}},
		"shelved guest":   {[]func(*fleet){detach, shelve}, []func(*fleet){renameGuest}},
		"shelved since":   {[]func(*fleet){detach}, []func(*fleet){renameGuest, shelve}},
		"unshelved since": {[]func(*fleet){detach, shelve}, []func(*fleet){renameGuest, start}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := fleetWithAVolume(t, c.before...)
				defer func() { f.kill() }()
				old := f.rec.State()
				f.applyEach(c.after...)
				f.must(f.c.Housekeeping(t.Context()))
				f.kill()
				f.restore(old)
				moved := f.spec.Moved
				f.spec.Moved = nil
				f.takeover()
				if st := f.rec.State(); st.Volumes.Len() != 1 || st.Instances.Len()+st.Shelved.Len() != 1 {
					t.Fatalf("the record has something twice\n%s", f.dump())
				}
				if p := f.plan(); p.Blocked() == nil {
					t.Errorf("without the moved block the plan is %+v", p.Changes)
				}
				f.spec.Moved = moved
				f.apply()
				f.checkNothingToDo()
			})
		})
	}
}

func TestTakeoverNamesAVolumeWithoutItsFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := fleetWithAVolume(t)
		defer func() { f.kill() }()
		old := f.rec.State()
		f.applyEach(func(f *fleet) { f.volumes(0) })
		f.passDays(3)
		f.kill()
		f.restore(old)
		if notes := strings.Join(f.takeover(), "\n"); !strings.Contains(notes, "volume.data[0] is in the record, but") {
			t.Errorf("the notes are %q", notes)
		}
		f.apply()
		f.checkConverged()
	})
}

// fleetWithAVolume returns a running fleet of one instance with a volume, after some edits.
func fleetWithAVolume(t *testing.T, edits ...func(*fleet)) *fleet {
	f := newFleet(t, 2, true)
	f.spec.Pools = append(f.spec.Pools,
		spec.Pool{Address: "pool.other", Name: "other", Type: spec.PoolDir, Path: "/srv/other", Shared: true})
	f.startController()
	f.wantInstances(1)
	f.volumes(1024, 0)
	f.apply()
	f.applyEach(edits...)
	return f
}

// The archive has the volume attached to a guest that has been terminated since, and names a file that is in the trash.
func TestArchiveOlderThanTheEndOfAVolumesGuest(t *testing.T) {
	failOver := func(f *fleet) {
		f.killHost(1)
		f.apply()
		f.reviveFirst()
	}
	move := func(f *fleet) {
		f.spec.Pools = append(f.spec.Pools,
			spec.Pool{Address: "pool.other", Name: "other", Type: spec.PoolDir, Path: "/srv/other"})
		f.spec.Instances[0].Replica, f.spec.Instances[0].OnHostLoss = nil, spec.LossWait
		f.spec.Volumes[0].Pool = "pool.other"
	}
	dropLabels := func(f *fleet) { f.must(f.c.Housekeeping(f.t.Context())) }
	for name, c := range map[string]struct{ before, after []func(*fleet) }{
		"failover": {nil, []func(*fleet){failOver, dropLabels}},
		"move":     {nil, []func(*fleet){move}},
		"move, and a dead host's file still has its label": {[]func(*fleet){failOver}, []func(*fleet){move}},
		"only a dead host's file still has its label":      {[]func(*fleet){failOver}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			inFailoverFleet(t, replicatedOnFirst, func(f *fleet, _, _ []sim.Data) {
				f.applyEach(c.before...)
				old := f.rec.State()
				was, _ := old.Volumes.Get("volume.data[0]")
				f.applyEach(c.after...)
				f.wantInstances(0)
				f.apply()
				want, _ := f.rec.State().Volumes.Get("volume.data[0]")
				f.kill()
				f.restore(old)
				notes := strings.Join(f.takeover(), "\n")
				if was.Path != want.Path && !strings.Contains(notes, was.Path) || strings.Contains(notes, "can't tell") {
					f.t.Errorf("the notes don't name %s, or have a doubt:\n%s", was.Path, notes)
				}
				has, _ := f.rec.State().Volumes.Get("volume.data[0]")
				guest, _ := f.rec.State().Instances.Get("instance.vm[0]")
				if has.Host != want.Host || has.Path != want.Path || was.Path != want.Path && len(guest.AttachedVolumes()) > 0 {
					f.t.Errorf("the record has\n%+v, want\n%+v", has, want)
				}
				f.apply()
				if has, _ := f.rec.State().Volumes.Get("volume.data[0]"); has.Path != want.Path || has.Instance != "" {
					f.t.Errorf("after the guest's second termination, the record has %+v", has)
				}
				if f.passDays(9); !f.hasFile(want.Path) || f.trashNames(want.Path) {
					f.t.Errorf("the volume's file %s is deleted or in the trash", want.Path)
				}
			})
		})
	}
}

// After a failover, the dead host's file of a volume keeps its label until that host is back and housekeeping has run.
// A takeover then can't be sure which file is newer. It names both, and neither is deleted. It takes the one that an
// archive knew as the replica's, unless the dead host's definition of the guest is still there.
func TestTakeoverOfAVolumeWithTwoFiles(t *testing.T) {
	for name, c := range map[string]struct {
		hasArchive bool
		returns    string // when the dead host does: before or after the record is lost, or never
		takesNewer bool
	}{
		"no record":                        {false, "before", false},
		"an archive":                       {true, "before", true},
		"an archive and a gone host":       {true, "never", true},
		"an archive and an old definition": {true, "after", false},
	} {
		t.Run(name, func(t *testing.T) {
			inFailoverFleet(t, replicatedOnFirst, func(f *fleet, _, _ []sim.Data) {
				archive := f.rec.State()
				older, _ := archive.Volumes.Get("volume.data[0]")
				f.killHost(1)
				f.apply()
				if c.returns == "before" {
					f.applyEach((*fleet).reviveFirst)
				}
				f.applyEach(func(f *fleet) { f.wantInstances(0) })
				newer, _ := f.rec.State().Volumes.Get("volume.data[0]")
				if c.hasArchive {
					f.kill()
					f.restore(archive)
				} else {
					f.loseRecord()
				}
				if c.returns == "after" {
					f.reviveFirst()
				}
				notes := f.takeover("host.kvm1") // It counts as gone only if it doesn't answer.
				if !slices.ContainsFunc(notes, func(note string) bool {
					return strings.Contains(note, "can't tell which is newer") &&
						strings.Contains(note, path.Base(older.Path)) && strings.Contains(note, path.Base(newer.Path))
				}) {
					f.t.Errorf("no note has a doubt and both files:\n%s", strings.Join(notes, "\n"))
				}
				if has, _ := f.rec.State().Volumes.Get("volume.data[0]"); c.takesNewer && has.Path != newer.Path {
					f.t.Errorf("the record has %s, want %s", has.Path, newer.Path)
				}
				if c.returns != "never" {
					f.chooseFiles(older, newer, older)
				}
				f.apply()
				f.passDays(9)
				if !f.hasFile(older.Path) || !f.hasFile(newer.Path) {
					f.t.Errorf("a file was deleted: kvm1 has %q, and kvm2 has %q", f.filesOn("kvm1"), f.filesOn("kvm2"))
				}
			})
		})
	}
}

// chooseFiles gives a volume some files in turn. Neither time nor a later takeover may take a choice back.
func (f *fleet) chooseFiles(all ...*state.Volume) {
	wanted := f.copySpec()
	if err := f.c.Takeover(f.t.Context(), &wanted, nil, "test", "np-none.qcow2"); err == nil {
		f.t.Error("a file that doesn't exist was accepted")
	}
	for _, v := range all {
		f.must(f.c.Takeover(f.t.Context(), &wanted, nil, "test", v.Host.Label()+":"+v.Path))
		f.apply()
		f.passDays(2)
		f.takeover()
		if has, _ := f.rec.State().Volumes.Get(string(v.Address)); has.Path != v.Path || has.Host != v.Host {
			f.t.Errorf("the record has %s on %s, want %s on %s", has.Path, has.Host, v.Path, v.Host)
		}
	}
}

// A revert has brought back a file that the archive has in the trash. If the host of the recorded file is gone, the
// takeover can't tell that from a label which was left behind. Nor can it if the label is damaged.
func TestArchiveOlderThanTheRevertOfAVolume(t *testing.T) {
	tier.Of(t, tier.CI)
	restore := func(f *fleet) { f.do(restoreDataBackup) }
	revert := func(f *fleet) { f.do(plan.Ask{Action: plan.AskRevert, Instance: "instance.vm"}) }
	moveTo := func(host spec.Address) func(*fleet) { return func(f *fleet) { f.spec.Instances[0].Host = host } }
	for _, fault := range []string{"none", "gone host", "damaged label"} {
		t.Run(fault, func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *fleet) {
				withVolumeBackups(f)
				f.applyEach(restore, moveTo("host.kvm2"))
				archive := f.rec.State()
				f.applyEach(moveTo("host.kvm1"), revert, func(f *fleet) { f.wantInstances(0) })
				want, _ := f.rec.State().Volumes.Get("volume.data[0]")
				f.kill()
				switch fault {
				case "gone host":
					f.world.SetCondition("kvm2", sim.Down)
				case "damaged label":
					f.must(f.world.OpenDirect("kvm1").UploadVolume(t.Context(), disk.HostPool(want.Pool),
						operation.VolumeLabel(f.rec.State(), want).Name(), strings.NewReader("novaplan"), 8, nil))
				}
				f.restore(archive)
				notes := strings.Join(f.takeover("host.kvm2"), "\n")
				has, _ := f.rec.State().Volumes.Get("volume.data[0]")
				isNamed := fault != "none" && strings.Contains(notes, "can't tell") && strings.Contains(notes, path.Base(want.Path))
				if has.Path != want.Path && !isNamed {
					t.Errorf("the record has %s, want %s\n%s", has.Path, want.Path, notes)
				}
				for range 9 {
					time.Sleep(25 * time.Hour)
					_ = f.c.Housekeeping(t.Context()) // It fails while a host is down.
				}
				if !f.hasFile(want.Path) {
					t.Errorf("the volume's file %s is deleted", want.Path)
				}
			})
		})
	}
}

// A drain has made the replica's files the volumes', and the restore of the archive puts those files into the trash.
func TestArchiveOlderThanAVolumesMoveOntoItsReplica(t *testing.T) {
	setup := func(f *fleet) {
		f.world.UseExactMarks()
		f.wantInstances(1)
		f.volumes(1024, 0, 0)
		f.applyOnFirst()
		f.spec.Instances[0].Replica = &spec.Replica{Interval: time.Minute}
		f.apply()
		partnerFleet{fleet: f}.runRound()
	}
	inFailoverFleet(t, setup, func(f *fleet, _, _ []sim.Data) {
		archive := f.rec.State()
		partnerFleet{fleet: f}.swapHosts()
		partnerFleet{fleet: f}.runRound()
		f.applyEach(func(f *fleet) { f.wantInstances(0) })
		volumes := f.rec.State().Volumes
		f.kill()
		f.restore(archive)
		notes := strings.Join(f.takeover(), "\n")
		f.apply()
		f.passDays(9)
		for address, want := range volumes.All() {
			has, _ := f.rec.State().Volumes.Get(address)
			if has.Path != want.Path || !f.hasFile(want.Path) {
				f.t.Errorf("the record has %s, want %s among %q\n%s", has.Path, want.Path, f.filesOn("kvm2"), notes)
			}
		}
	})
}

func TestArchiveOlderThanTheEndOfAGuestThatBootsFromAVolume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := fleetWithAVolume(t, func(f *fleet) { f.wantInstances(0) })
		defer func() { f.kill() }()
		addGuest := func(f *fleet) {
			f.wantInstances(1)
			f.spec.Instances[0].Image = ""
			f.spec.Instances[0].Attach = []spec.Attach{{Volume: "volume.data[0]", Boot: true}}
		}
		f.applyEach(addGuest)
		old := f.rec.State()
		f.applyEach(func(f *fleet) { f.spec.Volumes[0].Pool = "pool.other" }, func(f *fleet) { f.wantInstances(0) })
		want, _ := f.rec.State().Volumes.Get("volume.data[0]")
		f.kill()
		f.restore(old)
		f.takeover()
		f.apply()
		f.applyEach(addGuest)
		if disks := f.only().AttachedVolumes(); len(disks) != 1 || disks[0].Path != want.Path {
			t.Errorf("the next guest has %+v, want %s", disks, want.Path)
		}
	})
}

// A dead host has kept a former file of the volume, with its label.
func TestTakeoverRevivesNoDeletedVolumeFromAFormerFile(t *testing.T) {
	tier.Of(t, tier.CI)
	withChainedGuest(t, false, func(g *chainedGuest) {
		v, _ := g.rec.State().Volumes.Get("volume.data[0]")
		former, h, pool := *v, g.openHost(3), disk.HostPool(v.Pool)
		g.volumes(1024)
		g.apply()
		g.sees = g.readAll()
		former.Host, former.Instance = "host.kvm3", ""
		_, err := h.EnsurePool(g.t.Context(), pool)
		g.must(err)
		_, err = disk.At(former.Host, v.Pool, v.Path).Create(g.t.Context(), h, v.Format, v.Bytes)
		g.must(err)
		g.must(operation.VolumeLabel(g.rec.State(), &former).Write(g.t.Context(), h, pool))
		g.takeover()
		if _, isTrashed := g.rec.State().Trash.Get(v.UUID); !isTrashed || g.rec.State().Volumes.Len() > 0 {
			t.Errorf("the volume has come back\n%s", g.dump())
		}
	})
}
