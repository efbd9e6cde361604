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
func undelete(address spec.Address) func(*fleet) {
	return ask(plan.Ask{Action: plan.AskUndelete, Instance: address})
}

// exists reports whether some host has a file.
func (f *fleet) exists(path string) bool {
	return slices.ContainsFunc(f.world.Truth().Disks, func(d sim.DiskTruth) bool { return d.Path == path })
}

// TestArchiveOlderThanAReturn: an archive shows an instance as trashed or shelved that has since been restored and is
// off. Housekeeping, which may run for days before a takeover, leaves its definition and disks alone.
func TestArchiveOlderThanAReturn(t *testing.T) {
	for name, c := range map[string]struct {
		leave, comeBack func(*fleet)
	}{
		"undeleted": {func(f *fleet) { f.wantInstances(0) }, func(f *fleet) {
			f.wantInstances(1)
			undelete("instance.vm")(f)
		}},
		"unshelved": {func(f *fleet) { f.setPower(spec.Shelved) }, func(f *fleet) { f.setPower(spec.Running) }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 2, false)
				f.startController()
				defer func() { f.kill() }()
				f.wantInstances(1)
				f.apply()
				c.leave(f)
				f.apply()
				old := f.rec.State()
				c.comeBack(f)
				f.apply()
				f.setPower(spec.Stopped)
				f.apply()
				f.passDays(1)
				guest := f.world.Truth().Domains[0]
				f.kill()
				f.restore(old)
				for range 3 {
					time.Sleep(25 * time.Hour)
					_ = f.c.Housekeeping(t.Context()) // fails because a domain uses a trashed disk
				}
				truth := f.world.Truth()
				if len(truth.Domains) != 1 {
					t.Fatalf("%d domains are left, want %s", len(truth.Domains), guest.Name)
				}
				for _, path := range guest.Disks {
					if !f.exists(path) {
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
			f := newFleet(t, 2, shared)
			f.startController()
			defer func() { f.kill() }()
			f.wantInstances(1)
			f.volumes(1024, 0, 0)
			f.apply()
			f.spec.Instances[0].Attach = nil
			f.apply()
			f.volumes(0)
			f.apply()
			old := f.rec.State()
			f.volumes(1024, 0, 0)
			f.spec.Instances[0].Attach = nil
			ask(plan.Ask{Action: plan.AskUndelete, Instance: "volume.data[1]"})(f)
			f.spec.Volumes = f.spec.Volumes[1:]
			f.apply()
			f.passDays(1)
			var file string
			for _, v := range f.rec.State().Volumes.All() {
				file = v.Path
			}
			f.kill()
			f.restore(old)
			f.passDays(3)
			if !f.exists(file) {
				t.Fatalf("shared %t: %s is gone", shared, file)
			}
			wanted := f.copySpec()
			if err := f.c.Takeover(t.Context(), &wanted, nil, "test"); err != nil {
				t.Fatal(err)
			}
			f.passDays(2)
			if ids := f.approve(); len(ids) > 0 { // The archive's revision lacks the volume's block.
				t.Errorf("shared %t: recording the block takes operations\n%s", shared, f.dump())
			}
			f.checkPlanEmpty()
			if st := f.rec.State(); st.Trash.Len() != 0 || st.Volumes.Len() != 1 {
				t.Errorf("shared %t: %d things in the trash, %d volumes", shared, st.Trash.Len(), st.Volumes.Len())
			}
		})
	}
}

// TestTakeoverAfterADiscard: a just-discarded image still has its label, but stays in the trash.
func TestTakeoverAfterADiscard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer func() { f.kill() }()
		f.wantInstances(1)
		f.apply()
		f.setPower(spec.Shelved)
		f.apply()
		f.wantInstances(0)
		f.apply()
		wanted := f.copySpec()
		if err := f.c.Takeover(t.Context(), &wanted, nil, "test"); err != nil {
			t.Fatal(err)
		}
		if st := f.rec.State(); st.Shelved.Len() != 0 || st.Trash.Len() == 0 {
			t.Errorf("%d instances are shelved, %d things in the trash", st.Shelved.Len(), st.Trash.Len())
		}
		f.checkPlanEmpty()
	})
}

// TestArchiveOfVolumesAtWork: an archive was saved during a volume operation that has since finished. After the next
// apply, the volume matches the spec and has its data.
func TestArchiveOfVolumesAtWork(t *testing.T) {
	for _, s := range []struct {
		name          string
		before, after func(*fleet)
	}{
		{"create", func(*fleet) {}, func(f *fleet) { f.volumes(1024, 0) }},
		{"attach", func(f *fleet) { f.volumes(1024, 0); f.spec.Instances[0].Attach = nil }, func(f *fleet) {
			f.volumes(1024, 0)
		}},
		{"detach", func(f *fleet) { f.volumes(1024, 0) }, func(f *fleet) { f.spec.Instances[0].Attach = nil }},
		{"grow", func(f *fleet) { f.volumes(1024, 0) }, func(f *fleet) { f.volumes(2048, 0) }},
	} {
		for _, applied := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, applied before the takeover %t", s.name, applied), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := newFleet(t, 1, true)
					var old state.State
					f.opts.Trace = func(op state.Operation, _ string, _ operation.TracePoint) {
						if op.Volume != nil && old.Index == 0 {
							old = f.rec.State()
						}
					}
					f.startController()
					defer func() { f.kill() }()
					f.wantInstances(1)
					s.before(f)
					f.apply()
					old = state.State{}
					s.after(f)
					f.apply()
					file := func() (path string) {
						for _, v := range f.rec.State().Volumes.All() {
							path = v.Path
						}
						return path
					}
					was := file()
					f.kill()
					f.restore(old)
					if applied {
						f.apply()
					}
					wanted := f.copySpec()
					if err := f.c.Takeover(t.Context(), &wanted, nil, "test"); err != nil {
						t.Fatal(err)
					}
					f.apply()
					f.checkPlanEmpty()
					f.checkVolumes()
					if now := file(); now != was || !f.exists(was) {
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
		f := newFleet(t, 2, false)
		f.startController()
		defer func() { f.kill() }()
		f.wantInstances(1)
		f.applyOnFirst()
		f.wantInstances(0)
		f.apply()
		f.spec.Hosts = f.spec.Hosts[1:]
		f.apply()
		old := f.rec.State()
		f.kill()
		f.restore(old)
		if left := f.takeover(); len(left) > 0 {
			t.Errorf("left alone: %q", left)
		}
		f.passDays(3)
		f.apply()
		if st := f.rec.State(); st.Trash.Len() > 0 || st.Hosts.Len() != 1 {
			t.Errorf("%d things in the trash, %d hosts", st.Trash.Len(), st.Hosts.Len())
		}
		f.checkPlanEmpty()
	})
}

// The archive has a volume with a guest that is gone, and the takeover finds it with that guest's successor.
func TestArchiveOlderThanAVolumesNextGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.startController()
		defer func() { f.kill() }()
		f.wantInstances(1)
		f.volumes(1024, 0)
		f.apply()
		old, next := f.rec.State(), f.copySpec().Instances
		next[0].Address, next[0].Name = spec.NewAddress("instance", "next"), "next"
		f.spec.Instances = nil
		f.apply()
		f.spec.Instances = next
		f.apply()
		f.kill()
		f.restore(old)
		wanted := f.copySpec()
		f.must(f.c.Takeover(t.Context(), &wanted, nil, "test"))
		f.apply()
		if in := f.only(); len(in.AttachedVolumes()) != 1 {
			t.Errorf("%s has the disks %+v", in.Address, in.Disks)
		}
		f.checkPlanEmpty()
	})
}
