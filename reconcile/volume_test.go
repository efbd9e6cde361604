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
		l := newLab(t, 3, true)
		l.startController()
		defer l.kill()
		l.wantInstances(2)
		l.spec.Instances[0].Host, l.spec.Instances[1].Host = "host.kvm1", "host.kvm2"
		l.volumes(1024, 0, 1)
		l.apply()
		l.volumes(1024, 1, 0)
		l.apply()
		l.volumes(2048, 1, 0)
		l.apply()
		l.checkConverged()
		l.checkVolumes()

		detached := func(size spec.MiB) {
			l.volumes(size, 0, 1)
			l.spec.Instances[0].Attach, l.spec.Instances[1].Attach = nil, nil
			l.apply()
		}
		detached(2048)
		l.spec.Instances[0].Host, l.spec.Instances[1].Host = "", ""
		l.setMode(1, spec.ModeDrain)
		l.setMode(2, spec.ModeDrain)
		l.apply()
		l.spec.Hosts = l.spec.Hosts[2:]
		l.apply()
		detached(4096)
		for _, v := range l.rec.State().Volumes.All() {
			if v.Bytes != 4096<<20 {
				t.Errorf("%s has %d MiB", v.Address, v.Bytes>>20)
			}
		}
		l.volumes(0)
		l.apply()
		if n := l.rec.State().Volumes.Len(); n > 0 {
			t.Errorf("%d volumes are left", n)
		}
		l.passDays(1)
		l.checkConverged()
	})
}

// TestDestroyWithASharedVolume: the host that created a volume has left the fleet. The remaining hosts aren't released
// until its file is deleted.
func TestDestroyWithASharedVolume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 3, true)
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.volumes(1024, 0)
		l.applyOnFirst()
		l.setMode(1, spec.ModeDrain)
		l.spec.Instances[0].Attach = nil
		l.apply()
		l.spec.Instances[0].Attach = []spec.Attach{{Volume: "volume.data[0]"}}
		l.apply()
		for _, v := range l.rec.State().Volumes.All() {
			if in, _ := l.vm(0); v.Host != in.Host {
				t.Errorf("%s is on %q, its instance on %s", v.Address, v.Host, in.Host)
			}
		}
		l.spec.Instances[0].Attach = nil
		l.apply()
		l.spec.Hosts = l.spec.Hosts[1:]
		l.apply()
		l.destroy()
		l.passDays(2)
		l.destroy()
		if st := l.rec.State(); st.Volumes.Len()+st.Trash.Len()+st.Hosts.Len() > 0 {
			t.Errorf("%d volumes, %d things in the trash and %d hosts are left",
				st.Volumes.Len(), st.Trash.Len(), st.Hosts.Len())
		}
		l.checkInvariants()
	})
}

func TestVolumeIsAttachedBeforeItsGuestIsSuspended(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		l.apply()
		l.volumes(1024, 0)
		for _, power := range []spec.Power{spec.Suspended, spec.Running} {
			l.setPower(power)
			l.apply()
		}
		l.checkConverged()
		l.checkVolumes()
	})
}

// The guest would resume with the disk, which may be another's by then.
func TestGuestThatIsSuspendedAfterThePlanKeepsItsVolume(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		l.volumes(1024, 0)
		l.apply()
		in, host := l.vm(0)
		l.spec.Instances[0].Attach = nil
		l.approveThen(func() { l.must(l.openHost(host).SaveDomain(t.Context(), in.UUID)) })
		time.Sleep(time.Minute)
		l.checkFailedWith(state.Detach, "is suspended")
	})
}

// The guest resumes with the volume, so the record must not call that free.
func TestInterruptedAttachToAGuestThatWasSuspendedSince(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.wantInstances(1)
		l.apply()
		l.volumes(1024, 0)
		l.interruptBefore("define")
		in, host := l.vm(0)
		l.must(l.openHost(host).SaveDomain(t.Context(), in.UUID))
		l.resumeWork()
		if op := l.lastOperation(state.Attach); op.Phase != state.Done {
			t.Errorf("it is %s\n%s", op.Phase, l.dump())
		}
	})
}

func TestSharedVolumeBecomesLocalOnNoCordonedHost(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.spec.Pools = append(l.spec.Pools,
			spec.Pool{Address: "pool.nfs", Name: "nfs", Type: spec.PoolDir, Path: "/srv/nfs", Shared: true})
		l.spec.Volumes = []spec.Volume{{Address: "volume.data", Name: "data", Size: 1024, Pool: "pool.nfs"}}
		l.apply()
		l.setMode(1, spec.ModeCordon)
		l.setMode(2, spec.ModeCordon)
		l.spec.Volumes[0].Pool = "pool.vms"
		l.tryToApply(time.Hour)
		l.setMode(2, spec.ModeActive)
		l.apply()
		if v, _ := l.rec.State().Volumes.Get("volume.data"); v.Pool.Shared || v.Host != "host.kvm2" {
			t.Errorf("it is in %+v on %s\n%s", v.Pool, v.Host, l.dump())
		}
	})
}

// The create names the volume's file, so the guest would work on one that is in the trash.
func TestVolumeStaysUntilAPendingCreateHasIt(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.spec.Pools = append(l.spec.Pools,
			spec.Pool{Address: "pool.nfs", Name: "nfs", Type: spec.PoolDir, Path: "/srv/nfs", Shared: true})
		l.spec.Volumes = []spec.Volume{{Address: "volume.data", Name: "data", Size: 1024, Pool: "pool.nfs"}}
		l.apply()
		l.wantInstances(1)
		l.spec.Instances[0].Attach = []spec.Attach{{Volume: "volume.data"}}
		l.approveThen(func() {
			l.spec.Volumes[0].Pool = "pool.vms"
			for _, op := range l.plan().Operations {
				if op.Action == state.MoveDisks {
					t.Errorf("the plan moves %s", op.Subject())
				}
			}
		})
		time.Sleep(time.Hour)
		l.apply()
		l.checkConverged()
		l.checkVolumes()
	})
}
