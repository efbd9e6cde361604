package reconcile_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// TestSharedVolumesOutliveTheirHosts: a volume in a shared pool can be grown and deleted regardless of which host
// created it or which guest used it.
func TestSharedVolumesOutliveTheirHosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, true)
		f.startController()
		defer f.kill()
		f.wantInstances(2)
		f.spec.Instances[0].Host, f.spec.Instances[1].Host = "host.kvm1", "host.kvm2"
		f.volumes(1024, 0, 1)
		f.apply()
		f.volumes(1024, 1, 0)
		f.apply()
		f.volumes(2048, 1, 0)
		f.apply()
		f.checkConverged()
		f.checkVolumes()

		detached := func(size spec.MiB) {
			f.volumes(size, 0, 1)
			f.spec.Instances[0].Attach, f.spec.Instances[1].Attach = nil, nil
			f.apply()
		}
		detached(2048)
		f.spec.Instances[0].Host, f.spec.Instances[1].Host = "", ""
		f.setMode(1, spec.ModeDrain)
		f.setMode(2, spec.ModeDrain)
		f.apply()
		f.spec.Hosts = f.spec.Hosts[2:]
		f.apply()
		detached(4096)
		for _, v := range f.rec.State().Volumes.All() {
			if v.Bytes != 4096<<20 {
				t.Errorf("%s has %d MiB", v.Address, v.Bytes>>20)
			}
		}
		f.volumes(0)
		f.apply()
		if n := f.rec.State().Volumes.Len(); n > 0 {
			t.Errorf("%d volumes are left", n)
		}
		f.passDays(1)
		f.checkConverged()
	})
}

// TestDestroyWithASharedVolume: the host that created a volume has left the fleet. The remaining hosts aren't released
// until its file is deleted.
func TestDestroyWithASharedVolume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, true)
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.volumes(1024, 0)
		f.applyOnFirst()
		f.setMode(1, spec.ModeDrain)
		f.spec.Instances[0].Attach = nil
		f.apply()
		f.spec.Instances[0].Attach = []spec.Attach{{Volume: "volume.data[0]"}}
		f.apply()
		for _, v := range f.rec.State().Volumes.All() {
			if in, _ := f.vm(0); v.Host != in.Host {
				t.Errorf("%s is on %q, its instance on %s", v.Address, v.Host, in.Host)
			}
		}
		f.spec.Instances[0].Attach = nil
		f.apply()
		f.spec.Hosts = f.spec.Hosts[1:]
		f.apply()
		f.destroy()
		f.passDays(2)
		f.destroy()
		if st := f.rec.State(); st.Volumes.Len()+st.Trash.Len()+st.Hosts.Len() > 0 {
			t.Errorf("%d volumes, %d things in the trash and %d hosts are left",
				st.Volumes.Len(), st.Trash.Len(), st.Hosts.Len())
		}
		f.checkInvariants()
	})
}

func TestVolumeIsAttachedBeforeItsGuestIsSuspended(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		f.apply()
		f.volumes(1024, 0)
		for _, power := range []spec.Power{spec.Suspended, spec.Running} {
			f.setPower(power)
			f.apply()
		}
		f.checkConverged()
		f.checkVolumes()
	})
}

// The guest would resume with the disk, which may be another's by then.
func TestGuestThatIsSuspendedAfterThePlanKeepsItsVolume(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		f.volumes(1024, 0)
		f.apply()
		in, host := f.vm(0)
		f.spec.Instances[0].Attach = nil
		f.approveThen(func() { f.must(f.openHost(host).SaveDomain(t.Context(), in.UUID)) })
		time.Sleep(time.Minute)
		f.checkFailedWith(state.Detach, "is suspended")
	})
}

// The guest resumes with the volume, so the record must not call that free.
func TestInterruptedAttachToAGuestThatWasSuspendedSince(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.wantInstances(1)
		f.apply()
		f.volumes(1024, 0)
		f.interruptBefore("define")
		in, host := f.vm(0)
		f.must(f.openHost(host).SaveDomain(t.Context(), in.UUID))
		f.resumeWork()
		if op := f.lastOperation(state.Attach); op.Phase != state.Done {
			t.Errorf("it is %s\n%s", op.Phase, f.dump())
		}
	})
}

func TestSharedVolumeBecomesLocalOnNoCordonedHost(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.spec.Pools = append(f.spec.Pools,
			spec.Pool{Address: "pool.nfs", Name: "nfs", Type: spec.PoolDir, Path: "/srv/nfs", Shared: true})
		f.spec.Volumes = []spec.Volume{{Address: "volume.data", Name: "data", Size: 1024, Pool: "pool.nfs"}}
		f.apply()
		f.setMode(1, spec.ModeCordon)
		f.setMode(2, spec.ModeCordon)
		f.spec.Volumes[0].Pool = "pool.vms"
		f.tryToApply(time.Hour)
		f.setMode(2, spec.ModeActive)
		f.apply()
		if v, _ := f.rec.State().Volumes.Get("volume.data"); v.Pool.Shared || v.Host != "host.kvm2" {
			t.Errorf("it is in %+v on %s\n%s", v.Pool, v.Host, f.dump())
		}
	})
}

// The create names the volume's file, so the guest would work on one that is in the trash.
func TestVolumeStaysUntilAPendingCreateHasIt(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.spec.Pools = append(f.spec.Pools,
			spec.Pool{Address: "pool.nfs", Name: "nfs", Type: spec.PoolDir, Path: "/srv/nfs", Shared: true})
		f.spec.Volumes = []spec.Volume{{Address: "volume.data", Name: "data", Size: 1024, Pool: "pool.nfs"}}
		f.apply()
		f.wantInstances(1)
		f.spec.Instances[0].Attach = []spec.Attach{{Volume: "volume.data"}}
		f.approveThen(func() {
			f.spec.Volumes[0].Pool = "pool.vms"
			for _, op := range f.plan().Operations {
				if op.Action == state.MoveDisks {
					t.Errorf("the plan moves %s", op.Subject())
				}
			}
		})
		time.Sleep(time.Hour)
		f.apply()
		f.checkConverged()
		f.checkVolumes()
	})
}
