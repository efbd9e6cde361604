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
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// makeLayer creates a qcow2 file on a host, which stands on backing unless that is "".
func (f *fleet) makeLayer(host, file, backing string) {
	f.t.Helper()
	h, v := f.world.OpenDirect(host), hypervisor.VolumeSpec{Name: path.Base(file), Format: "qcow2", Bytes: 10 << 30}
	if backing != "" {
		v.BackingPath, v.BackingFormat = backing, "qcow2"
	}
	_, err := h.EnsurePool(f.t.Context(), f.poolOfFile(file))
	f.must(err)
	_, err = h.CreateVolume(f.t.Context(), f.poolOfFile(file), v)
	f.must(err)
}

// switchRoot stops a guest of kvm1, and defines it with another first disk.
func (f *fleet) switchRoot(uuid, file string) {
	f.t.Helper()
	h, def := f.world.OpenDirect("kvm1"), f.domainOf(hypervisor.Definition{UUID: uuid}).Definition
	stamp := def.Stamp
	def.Disks, def.Found, def.Stamp.Adopted = slices.Clone(def.Disks), nil, false
	def.Disks[0].Path = file
	_ = h.DestroyDomain(f.t.Context(), uuid) // It may be off.
	f.must(h.DefineDomain(f.t.Context(), def))
	f.must(h.SetStamp(f.t.Context(), uuid, stamp))
}

func withSharedPool(t *testing.T, test func(*fleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.startController()
		defer f.kill()
		f.plan()
		test(f)
	})
}

func TestOverlayNamedLikeADiskStopsAnOperation(t *testing.T) {
	withSharedPool(t, func(f *fleet) {
		f.wantInstances(1)
		f.applyOnFirst()
		in := f.only()
		f.setPower(spec.Shelved)
		f.interruptBefore("shutdown")
		top := strings.Replace(in.Disks[0].Path, "root-0", "root-1", 1)
		f.makeLayer("kvm1", top, in.Disks[0].Path)
		f.switchRoot(in.UUID, top)
		f.resumeWork()
		f.checkFailedWith(state.Shelve, "has "+top+" in place of")
		if p := f.plan(); !p.Empty() || !strings.Contains(messageOf(p.Errors, plan.CodeOtherDisks), "blockcommit") {
			f.t.Errorf("%+v %+v", p.Changes, p.Errors)
		}
	})
}

func TestEvacuationFindsALayerAboveAnOutdatedOne(t *testing.T) {
	withSharedPool(t, func(f *fleet) {
		f.wantInstances(1)
		f.applyOnFirst()
		in := f.only()
		f.makeLayer("kvm1", "/srv/vms/mid", in.Disks[0].Path)
		time.Sleep(time.Hour)
		f.workByHand("kvm1", in.UUID, 7)
		f.makeLayer("kvm1", "/srv/vms/top", "/srv/vms/mid")
		f.killHost(1)
		f.apply()
		f.checkFailedWith(state.Migrate, "/srv/vms/top is an overlay on its disk")
	})
}

func TestEvacuationStartsOnNoMergedLayer(t *testing.T) {
	for _, merged := range []bool{false, true} {
		withSharedPool(t, func(f *fleet) {
			def := strangerWithOneDisk()
			f.makeLayer("kvm1", "/srv/vms/base", "")
			f.makeLayer("kvm1", def.Disks[0].Path, "/srv/vms/base")
			f.wantAdopted(def)
			f.apply()
			written := f.workByHand("kvm1", def.UUID, 7)
			if time.Sleep(time.Second); merged {
				f.switchRoot(def.UUID, "/srv/vms/base")
				f.workByHand("kvm1", def.UUID, 8)
			}
			f.killHost(1)
			if f.apply(); merged {
				f.checkFailedWith(state.Migrate, "/srv/vms/base was written after its overlay")
			} else if f.checkGuestSees("instance.old1", written); f.only().Host != "host.kvm2" {
				f.t.Errorf("it wasn't evacuated\n%s", f.dump())
			}
		})
	}
}

func TestSharedOverlayMovesOntoNoOtherBase(t *testing.T) {
	withSharedPool(t, func(f *fleet) {
		def := strangerWithOneDisk()
		f.makeLayer("kvm2", "/data/base", "")
		time.Sleep(time.Hour)
		f.makeLayer("kvm1", "/data/base", "")
		f.makeLayer("kvm1", def.Disks[0].Path, "/data/base")
		f.wantAdopted(def)
		f.apply()
		f.setMode(1, spec.ModeDrain)
		if p := f.plan(); len(p.Operations) > 0 || !strings.Contains(fmt.Sprint(p), "has another file /data/base") {
			f.t.Errorf("the plan: %+v", p)
		}
	})
}
