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
	detach := func(l *lab) { l.spec.Instances[0].Attach = nil }
	move := func(l *lab) { l.spec.Volumes[0].Pool = "pool.other" }
	remove := func(l *lab) { l.volumes(0) }
	add := func(l *lab) { l.volumes(1024, 0); detach(l) }
	for name, c := range map[string]struct{ before, after []func(*lab) }{
		"detached":           {nil, []func(*lab){detach}},
		"moved":              {[]func(*lab){detach}, []func(*lab){move}},
		"moved in use":       {nil, []func(*lab){move}},
		"moved and detached": {nil, []func(*lab){move, detach}},
		"made anew":          {[]func(*lab){detach}, []func(*lab){remove, add}},
		"detached and anew":  {nil, []func(*lab){remove, add}},
	} {
		for _, days := range []int{0, 3} {
			t.Run(fmt.Sprint(name, "/days=", days), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l := labWithAVolume(t, c.before...)
					defer func() { l.kill() }()
					old := l.rec.State()
					l.applyEach(c.after...)
					l.must(l.c.Housekeeping(t.Context()))
					l.passDays(days)
					want, _ := l.rec.State().Volumes.Get("volume.data[0]")
					l.kill()
					l.restore(old)
					l.takeover()
					if has, _ := l.rec.State().Volumes.Get("volume.data[0]"); has.UUID != want.UUID ||
						has.Path != want.Path || has.Instance != want.Instance {
						t.Errorf("the record has\n%+v, want\n%+v", has, want)
					}
					if ids := l.approve(); len(ids) > 0 { // The archive's revision lacks the later edits.
						t.Errorf("recording the edits takes operations\n%s", l.dump())
					}
					l.checkNothingToDo()
				})
			})
		}
	}
}

func TestArchiveOlderThanTheRenameOfAVolume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := labWithAVolume(t, func(l *lab) { l.spec.Instances[0].Attach = nil })
		defer func() { l.kill() }()
		old := l.rec.State()
		l.spec.Moved = []spec.Moved{{From: "volume.data[0]", To: "volume.other"}}
		l.spec.Volumes[0].Address = "volume.other"
		l.apply()
		l.passDays(1)
		l.kill()
		l.restore(old)
		if l.takeover(); l.rec.State().Volumes.Len() != 1 {
			t.Errorf("one file is %d volumes", l.rec.State().Volumes.Len())
		}
		l.apply()
		l.checkConverged()
	})
}

// What was renamed since the archive stays one thing, and the plan asks for the moved block if that is gone.
func TestArchiveOlderThanARename(t *testing.T) {
	renameVolume := func(l *lab) {
		l.spec.Moved = []spec.Moved{{From: "volume.data[0]", To: "volume.other"}}
		l.spec.Volumes[0].Address, l.spec.Instances[0].Attach = "volume.other", []spec.Attach{{Volume: "volume.other"}}
	}
	renameGuest := func(l *lab) {
		l.spec.Moved = []spec.Moved{{From: l.spec.Instances[0].Address, To: "instance.other"}}
		l.spec.Instances[0].Address = "instance.other"
	}
	detach := func(l *lab) { l.spec.Instances[0].Attach = nil }
	shelve := func(l *lab) { l.spec.Instances[0].State = spec.Shelved }
	start := func(l *lab) { l.spec.Instances[0].State = spec.Running }
	stop := func(l *lab) { l.spec.Instances[0].State = spec.Stopped }
	for name, c := range map[string]struct{ before, after []func(*lab) }{
		"attached volume": {nil, []func(*lab){renameVolume, stop, start}},
		"shelved guest":   {[]func(*lab){detach, shelve}, []func(*lab){renameGuest}},
		"shelved since":   {[]func(*lab){detach}, []func(*lab){renameGuest, shelve}},
		"unshelved since": {[]func(*lab){detach, shelve}, []func(*lab){renameGuest, start}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := labWithAVolume(t, c.before...)
				defer func() { l.kill() }()
				old := l.rec.State()
				l.applyEach(c.after...)
				l.must(l.c.Housekeeping(t.Context()))
				l.kill()
				l.restore(old)
				moved := l.spec.Moved
				l.spec.Moved = nil
				l.takeover()
				if st := l.rec.State(); st.Volumes.Len() != 1 || st.Instances.Len()+st.Shelved.Len() != 1 {
					t.Fatalf("the record has something twice\n%s", l.dump())
				}
				if p := l.plan(); p.Blocked() == nil {
					t.Errorf("without the moved block the plan is %+v", p.Changes)
				}
				l.spec.Moved = moved
				l.apply()
				l.checkNothingToDo()
			})
		})
	}
}

func TestTakeoverNamesAVolumeWithoutItsFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := labWithAVolume(t)
		defer func() { l.kill() }()
		old := l.rec.State()
		l.applyEach(func(l *lab) { l.volumes(0) })
		l.passDays(3)
		l.kill()
		l.restore(old)
		if notes := strings.Join(l.takeover(), "\n"); !strings.Contains(notes, "volume.data[0] is in the record, but") {
			t.Errorf("the notes are %q", notes)
		}
		l.apply()
		l.checkConverged()
	})
}

// labWithAVolume returns a running fleet of one instance with a volume, after some edits.
func labWithAVolume(t *testing.T, edits ...func(*lab)) *lab {
	l := newLab(t, 2, true)
	l.spec.Pools = append(l.spec.Pools,
		spec.Pool{Address: "pool.other", Name: "other", Type: spec.PoolDir, Path: "/srv/other", Shared: true})
	l.startController()
	l.wantInstances(1)
	l.volumes(1024, 0)
	l.apply()
	l.applyEach(edits...)
	return l
}

func (l *lab) applyEach(edits ...func(*lab)) {
	for _, edit := range edits {
		edit(l)
		l.apply()
	}
}

// The archive has the volume attached to a guest that has been terminated since, and names a file that is in the trash.
func TestArchiveOlderThanTheEndOfAVolumesGuest(t *testing.T) {
	failOver := func(l *lab) {
		l.killHost(1)
		l.apply()
		l.reviveFirst()
	}
	move := func(l *lab) {
		l.spec.Pools = append(l.spec.Pools,
			spec.Pool{Address: "pool.other", Name: "other", Type: spec.PoolDir, Path: "/srv/other"})
		l.spec.Instances[0].Replica, l.spec.Instances[0].OnHostLoss = nil, spec.LossWait
		l.spec.Volumes[0].Pool = "pool.other"
	}
	dropLabels := func(l *lab) { l.must(l.c.Housekeeping(l.t.Context())) }
	for name, c := range map[string]struct{ before, after []func(*lab) }{
		"failover": {nil, []func(*lab){failOver, dropLabels}},
		"move":     {nil, []func(*lab){move}},
		"move, and a dead host's file still has its label": {[]func(*lab){failOver}, []func(*lab){move}},
		"only a dead host's file still has its label":      {[]func(*lab){failOver}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			inFailoverLab(t, replicatedOnFirst, func(l *lab, _, _ []sim.Data) {
				l.applyEach(c.before...)
				old := l.rec.State()
				was, _ := old.Volumes.Get("volume.data[0]")
				l.applyEach(c.after...)
				l.wantInstances(0)
				l.apply()
				want, _ := l.rec.State().Volumes.Get("volume.data[0]")
				l.kill()
				l.restore(old)
				notes := strings.Join(l.takeover(), "\n")
				if was.Path != want.Path && !strings.Contains(notes, was.Path) || strings.Contains(notes, "can't tell") {
					l.t.Errorf("the notes don't name %s, or have a doubt:\n%s", was.Path, notes)
				}
				has, _ := l.rec.State().Volumes.Get("volume.data[0]")
				guest, _ := l.rec.State().Instances.Get("instance.vm[0]")
				if has.Host != want.Host || has.Path != want.Path || was.Path != want.Path && len(guest.AttachedVolumes()) > 0 {
					l.t.Errorf("the record has\n%+v, want\n%+v", has, want)
				}
				l.apply()
				if has, _ := l.rec.State().Volumes.Get("volume.data[0]"); has.Path != want.Path || has.Instance != "" {
					l.t.Errorf("after the guest's second termination, the record has %+v", has)
				}
				if l.passDays(9); !l.hasFile(want.Path) || l.trashNames(want.Path) {
					l.t.Errorf("the volume's file %s is deleted or in the trash", want.Path)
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
			inFailoverLab(t, replicatedOnFirst, func(l *lab, _, _ []sim.Data) {
				archive := l.rec.State()
				older, _ := archive.Volumes.Get("volume.data[0]")
				l.killHost(1)
				l.apply()
				if c.returns == "before" {
					l.applyEach((*lab).reviveFirst)
				}
				l.applyEach(func(l *lab) { l.wantInstances(0) })
				newer, _ := l.rec.State().Volumes.Get("volume.data[0]")
				if c.hasArchive {
					l.kill()
					l.restore(archive)
				} else {
					l.loseRecord()
				}
				if c.returns == "after" {
					l.reviveFirst()
				}
				notes := l.takeover("host.kvm1") // It counts as gone only if it doesn't answer.
				if !slices.ContainsFunc(notes, func(note string) bool {
					return strings.Contains(note, "can't tell which is newer") &&
						strings.Contains(note, path.Base(older.Path)) && strings.Contains(note, path.Base(newer.Path))
				}) {
					l.t.Errorf("no note has a doubt and both files:\n%s", strings.Join(notes, "\n"))
				}
				if has, _ := l.rec.State().Volumes.Get("volume.data[0]"); c.takesNewer && has.Path != newer.Path {
					l.t.Errorf("the record has %s, want %s", has.Path, newer.Path)
				}
				if c.returns != "never" {
					l.chooseFiles(older, newer, older)
				}
				l.apply()
				l.passDays(9)
				if !l.hasFile(older.Path) || !l.hasFile(newer.Path) {
					l.t.Errorf("a file was deleted: kvm1 has %q, and kvm2 has %q", l.filesOn("kvm1"), l.filesOn("kvm2"))
				}
			})
		})
	}
}

// chooseFiles gives a volume some files in turn. Neither time nor a later takeover may take a choice back.
func (l *lab) chooseFiles(all ...*state.Volume) {
	wanted := l.copySpec()
	if err := l.c.Takeover(l.t.Context(), &wanted, nil, "test", "np-none.qcow2"); err == nil {
		l.t.Error("a file that doesn't exist was accepted")
	}
	for _, v := range all {
		l.must(l.c.Takeover(l.t.Context(), &wanted, nil, "test", v.Host.Label()+":"+v.Path))
		l.apply()
		l.passDays(2)
		l.takeover()
		if has, _ := l.rec.State().Volumes.Get(string(v.Address)); has.Path != v.Path || has.Host != v.Host {
			l.t.Errorf("the record has %s on %s, want %s on %s", has.Path, has.Host, v.Path, v.Host)
		}
	}
}

// A revert has brought back a file that the archive has in the trash. If the host of the recorded file is gone, the
// takeover can't tell that from a label which was left behind. Nor can it if the label is damaged.
func TestArchiveOlderThanTheRevertOfAVolume(t *testing.T) {
	tier.Of(t, tier.CI)
	restore := func(l *lab) { l.do(restoreDataBackup) }
	revert := func(l *lab) { l.do(plan.Ask{Action: plan.AskRevert, Instance: "instance.vm"}) }
	moveTo := func(host spec.Address) func(*lab) { return func(l *lab) { l.spec.Instances[0].Host = host } }
	for _, fault := range []string{"none", "gone host", "damaged label"} {
		t.Run(fault, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				withVolumeBackups(l)
				l.applyEach(restore, moveTo("host.kvm2"))
				archive := l.rec.State()
				l.applyEach(moveTo("host.kvm1"), revert, func(l *lab) { l.wantInstances(0) })
				want, _ := l.rec.State().Volumes.Get("volume.data[0]")
				l.kill()
				switch fault {
				case "gone host":
					l.world.SetCondition("kvm2", sim.Down)
				case "damaged label":
					l.must(l.world.OpenDirect("kvm1").UploadVolume(t.Context(), disk.HostPool(want.Pool),
						operation.VolumeLabel(l.rec.State(), want).Name(), strings.NewReader("novaplan"), 8, nil))
				}
				l.restore(archive)
				notes := strings.Join(l.takeover("host.kvm2"), "\n")
				has, _ := l.rec.State().Volumes.Get("volume.data[0]")
				isNamed := fault != "none" && strings.Contains(notes, "can't tell") && strings.Contains(notes, path.Base(want.Path))
				if has.Path != want.Path && !isNamed {
					t.Errorf("the record has %s, want %s\n%s", has.Path, want.Path, notes)
				}
				for range 9 {
					time.Sleep(25 * time.Hour)
					_ = l.c.Housekeeping(t.Context()) // It fails while a host is down.
				}
				if !l.hasFile(want.Path) {
					t.Errorf("the volume's file %s is deleted", want.Path)
				}
			})
		})
	}
}

// A drain has made the replica's files the volumes', and the restore of the archive puts those files into the trash.
func TestArchiveOlderThanAVolumesMoveOntoItsReplica(t *testing.T) {
	setup := func(l *lab) {
		l.world.UseExactMarks()
		l.wantInstances(1)
		l.volumes(1024, 0, 0)
		l.applyOnFirst()
		l.spec.Instances[0].Replica = &spec.Replica{Interval: time.Minute}
		l.apply()
		partnerLab{lab: l}.runRound()
	}
	inFailoverLab(t, setup, func(l *lab, _, _ []sim.Data) {
		archive := l.rec.State()
		partnerLab{lab: l}.swapHosts()
		partnerLab{lab: l}.runRound()
		l.applyEach(func(l *lab) { l.wantInstances(0) })
		volumes := l.rec.State().Volumes
		l.kill()
		l.restore(archive)
		notes := strings.Join(l.takeover(), "\n")
		l.apply()
		l.passDays(9)
		for address, want := range volumes.All() {
			has, _ := l.rec.State().Volumes.Get(address)
			if has.Path != want.Path || !l.hasFile(want.Path) {
				l.t.Errorf("the record has %s, want %s among %q\n%s", has.Path, want.Path, l.filesOn("kvm2"), notes)
			}
		}
	})
}

func TestArchiveOlderThanTheEndOfAGuestThatBootsFromAVolume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := labWithAVolume(t, func(l *lab) { l.wantInstances(0) })
		defer func() { l.kill() }()
		addGuest := func(l *lab) {
			l.wantInstances(1)
			l.spec.Instances[0].Image = ""
			l.spec.Instances[0].Attach = []spec.Attach{{Volume: "volume.data[0]", Boot: true}}
		}
		l.applyEach(addGuest)
		old := l.rec.State()
		l.applyEach(func(l *lab) { l.spec.Volumes[0].Pool = "pool.other" }, func(l *lab) { l.wantInstances(0) })
		want, _ := l.rec.State().Volumes.Get("volume.data[0]")
		l.kill()
		l.restore(old)
		l.takeover()
		l.apply()
		l.applyEach(addGuest)
		if disks := l.only().AttachedVolumes(); len(disks) != 1 || disks[0].Path != want.Path {
			t.Errorf("the next guest has %+v, want %s", disks, want.Path)
		}
	})
}
