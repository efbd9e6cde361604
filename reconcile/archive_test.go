package reconcile_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// undelete adds an undelete of address to the next approval.
func undelete(address spec.Address) func(*lab) {
	return ask(plan.Ask{Action: plan.AskUndelete, Instance: address})
}

// exists reports whether some host has a file.
func (l *lab) exists(path string) bool {
	return slices.ContainsFunc(l.world.Truth().Disks, func(d sim.DiskTruth) bool { return d.Path == path })
}

// TestArchiveOlderThanAReturn: an archive shows an instance as trashed or shelved that has since been restored and is
// off. Housekeeping, which may run for days before a takeover, leaves its definition and disks alone.
func TestArchiveOlderThanAReturn(t *testing.T) {
	for name, c := range map[string]struct {
		leave, comeBack func(*lab)
	}{
		"undeleted": {func(l *lab) { l.wantInstances(0) }, func(l *lab) {
			l.wantInstances(1)
			undelete("instance.vm")(l)
		}},
		"unshelved": {func(l *lab) { l.setPower(spec.Shelved) }, func(l *lab) { l.setPower(spec.Running) }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 2, false)
				l.startController()
				defer func() { l.kill() }()
				l.wantInstances(1)
				l.apply()
				c.leave(l)
				l.apply()
				old := l.rec.State()
				c.comeBack(l)
				l.apply()
				l.setPower(spec.Stopped)
				l.apply()
				l.passDays(1)
				guest := l.world.Truth().Domains[0]
				l.kill()
				l.restore(old)
				for range 3 {
					time.Sleep(25 * time.Hour)
					_ = l.c.Housekeeping(t.Context()) // fails because a domain uses a trashed disk
				}
				truth := l.world.Truth()
				if len(truth.Domains) != 1 {
					t.Fatalf("%d domains are left, want %s", len(truth.Domains), guest.Name)
				}
				for _, path := range guest.Disks {
					if !l.exists(path) {
						t.Errorf("%s is gone", path)
					}
				}
			})
		})
	}
}

// TestArchiveOlderThanAVolumesReturn: the volume is unattached, so only its label shows that it was undeleted. A
// takeover detects that.
func TestArchiveOlderThanAVolumesReturn(t *testing.T) {
	for _, shared := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 2, shared)
			l.startController()
			defer func() { l.kill() }()
			l.wantInstances(1)
			l.volumes(1024, 0, 0)
			l.apply()
			l.spec.Instances[0].Attach = nil
			l.apply()
			l.volumes(0)
			l.apply()
			old := l.rec.State()
			l.volumes(1024, 0, 0)
			l.spec.Instances[0].Attach = nil
			ask(plan.Ask{Action: plan.AskUndelete, Instance: "volume.data[1]"})(l)
			l.spec.Volumes = l.spec.Volumes[1:]
			l.apply()
			l.passDays(1)
			var file string
			for _, v := range l.rec.State().Volumes.All() {
				file = v.Path
			}
			l.kill()
			l.restore(old)
			l.passDays(3)
			if !l.exists(file) {
				t.Fatalf("shared %t: %s is gone", shared, file)
			}
			wanted := l.copySpec()
			if err := l.c.Takeover(t.Context(), &wanted, nil, "test"); err != nil {
				t.Fatal(err)
			}
			l.passDays(2)
			if ids := l.approve(); len(ids) > 0 { // The archive's revision lacks the volume's block.
				t.Errorf("shared %t: recording the block takes operations\n%s", shared, l.dump())
			}
			l.checkPlanEmpty()
			if st := l.rec.State(); st.Trash.Len() != 0 || st.Volumes.Len() != 1 {
				t.Errorf("shared %t: %d things in the trash, %d volumes", shared, st.Trash.Len(), st.Volumes.Len())
			}
		})
	}
}

// TestTakeoverAfterADiscard: a just-discarded image still has its label, but stays in the trash.
func TestTakeoverAfterADiscard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer func() { l.kill() }()
		l.wantInstances(1)
		l.apply()
		l.setPower(spec.Shelved)
		l.apply()
		l.wantInstances(0)
		l.apply()
		wanted := l.copySpec()
		if err := l.c.Takeover(t.Context(), &wanted, nil, "test"); err != nil {
			t.Fatal(err)
		}
		if st := l.rec.State(); st.Shelved.Len() != 0 || st.Trash.Len() == 0 {
			t.Errorf("%d instances are shelved, %d things in the trash", st.Shelved.Len(), st.Trash.Len())
		}
		l.checkPlanEmpty()
	})
}

// TestArchiveOfVolumesAtWork: an archive was saved during a volume operation that has since finished. After the next
// apply, the volume matches the spec and has its data.
func TestArchiveOfVolumesAtWork(t *testing.T) {
	for _, s := range []struct {
		name          string
		before, after func(*lab)
	}{
		{"create", func(*lab) {}, func(l *lab) { l.volumes(1024, 0) }},
		{"attach", func(l *lab) { l.volumes(1024, 0); l.spec.Instances[0].Attach = nil }, func(l *lab) {
			l.volumes(1024, 0)
		}},
		{"detach", func(l *lab) { l.volumes(1024, 0) }, func(l *lab) { l.spec.Instances[0].Attach = nil }},
		{"grow", func(l *lab) { l.volumes(1024, 0) }, func(l *lab) { l.volumes(2048, 0) }},
	} {
		for _, applied := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, applied before the takeover %t", s.name, applied), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l := newLab(t, 1, true)
					var old state.State
					l.opts.Trace = func(op state.Operation, _ string, _ operation.TracePoint) {
						if op.Volume != nil && old.Index == 0 {
							old = l.rec.State()
						}
					}
					l.startController()
					defer func() { l.kill() }()
					l.wantInstances(1)
					s.before(l)
					l.apply()
					old = state.State{}
					s.after(l)
					l.apply()
					file := func() (path string) {
						for _, v := range l.rec.State().Volumes.All() {
							path = v.Path
						}
						return path
					}
					was := file()
					l.kill()
					l.restore(old)
					if applied {
						l.apply()
					}
					wanted := l.copySpec()
					if err := l.c.Takeover(t.Context(), &wanted, nil, "test"); err != nil {
						t.Fatal(err)
					}
					l.apply()
					l.checkPlanEmpty()
					l.checkVolumes()
					if now := file(); now != was || !l.exists(was) {
						t.Errorf("the volume is in %s, was in %s", now, was)
					}
				})
			})
		}
	}
}

// TestArchiveWithTrashOfAHostThatLeft: a takeover also reads that host, so that its trash is deleted on time and the
// host is released.
func TestArchiveWithTrashOfAHostThatLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		l.startController()
		defer func() { l.kill() }()
		l.wantInstances(1)
		l.applyOnFirst()
		l.wantInstances(0)
		l.apply()
		l.spec.Hosts = l.spec.Hosts[1:]
		l.apply()
		old := l.rec.State()
		l.kill()
		l.restore(old)
		if left := l.takeover(); len(left) > 0 {
			t.Errorf("left alone: %q", left)
		}
		l.passDays(3)
		l.apply()
		if st := l.rec.State(); st.Trash.Len() > 0 || st.Hosts.Len() != 1 {
			t.Errorf("%d things in the trash, %d hosts", st.Trash.Len(), st.Hosts.Len())
		}
		l.checkPlanEmpty()
	})
}

// The archive has a volume with a guest that is gone, and the takeover finds it with that guest's successor.
func TestArchiveOlderThanAVolumesNextGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.startController()
		defer func() { l.kill() }()
		l.wantInstances(1)
		l.volumes(1024, 0)
		l.apply()
		old, next := l.rec.State(), l.copySpec().Instances
		next[0].Address, next[0].Name = spec.NewAddress("instance", "next"), "next"
		l.spec.Instances = nil
		l.apply()
		l.spec.Instances = next
		l.apply()
		l.kill()
		l.restore(old)
		wanted := l.copySpec()
		l.must(l.c.Takeover(t.Context(), &wanted, nil, "test"))
		l.apply()
		if in := l.only(); len(in.AttachedVolumes()) != 1 {
			t.Errorf("%s has the disks %+v", in.Address, in.Disks)
		}
		l.checkPlanEmpty()
	})
}
