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
func (l *lab) makeLayer(host, file, backing string) {
	l.t.Helper()
	h, v := l.world.OpenDirect(host), hypervisor.VolumeSpec{Name: path.Base(file), Format: "qcow2", Bytes: 10 << 30}
	if backing != "" {
		v.BackingPath, v.BackingFormat = backing, "qcow2"
	}
	_, err := h.EnsurePool(l.t.Context(), l.poolOfFile(file))
	l.must(err)
	_, err = h.CreateVolume(l.t.Context(), l.poolOfFile(file), v)
	l.must(err)
}

// switchRoot stops a guest of kvm1, and defines it with another first disk.
func (l *lab) switchRoot(uuid, file string) {
	l.t.Helper()
	h, def := l.world.OpenDirect("kvm1"), l.domainOf(hypervisor.Definition{UUID: uuid}).Definition
	stamp := def.Stamp
	def.Disks, def.Found, def.Stamp.Adopted = slices.Clone(def.Disks), nil, false
	def.Disks[0].Path = file
	_ = h.DestroyDomain(l.t.Context(), uuid) // It may be off.
	l.must(h.DefineDomain(l.t.Context(), def))
	l.must(h.SetStamp(l.t.Context(), uuid, stamp))
}

func withSharedPool(t *testing.T, test func(*lab)) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.startController()
		defer l.kill()
		l.plan()
		test(l)
	})
}

func TestOverlayNamedLikeADiskStopsAnOperation(t *testing.T) {
	withSharedPool(t, func(l *lab) {
		l.wantInstances(1)
		l.applyOnFirst()
		in := l.only()
		l.setPower(spec.Shelved)
		l.interruptBefore("shutdown")
		top := strings.Replace(in.Disks[0].Path, "root-0", "root-1", 1)
		l.makeLayer("kvm1", top, in.Disks[0].Path)
		l.switchRoot(in.UUID, top)
		l.resumeWork()
		l.checkFailedWith(state.Shelve, "has "+top+" in place of")
		if p := l.plan(); !p.Empty() || !strings.Contains(messageOf(p.Errors, plan.CodeOtherDisks), "blockcommit") {
			l.t.Errorf("%+v %+v", p.Changes, p.Errors)
		}
	})
}

func TestEvacuationFindsALayerAboveAnOutdatedOne(t *testing.T) {
	withSharedPool(t, func(l *lab) {
		l.wantInstances(1)
		l.applyOnFirst()
		in := l.only()
		l.makeLayer("kvm1", "/srv/vms/mid", in.Disks[0].Path)
		time.Sleep(time.Hour)
		l.workByHand("kvm1", in.UUID, 7)
		l.makeLayer("kvm1", "/srv/vms/top", "/srv/vms/mid")
		l.killHost(1)
		l.apply()
		l.checkFailedWith(state.Migrate, "/srv/vms/top is an overlay on its disk")
	})
}

func TestEvacuationStartsOnNoMergedLayer(t *testing.T) {
	for _, merged := range []bool{false, true} {
		withSharedPool(t, func(l *lab) {
			def := strangerWithOneDisk()
			l.makeLayer("kvm1", "/srv/vms/base", "")
			l.makeLayer("kvm1", def.Disks[0].Path, "/srv/vms/base")
			l.wantAdopted(def)
			l.apply()
			written := l.workByHand("kvm1", def.UUID, 7)
			if time.Sleep(time.Second); merged {
				l.switchRoot(def.UUID, "/srv/vms/base")
				l.workByHand("kvm1", def.UUID, 8)
			}
			l.killHost(1)
			if l.apply(); merged {
				l.checkFailedWith(state.Migrate, "/srv/vms/base was written after its overlay")
			} else if l.checkGuestSees("instance.old1", written); l.only().Host != "host.kvm2" {
				l.t.Errorf("it wasn't evacuated\n%s", l.dump())
			}
		})
	}
}

func TestSharedOverlayMovesOntoNoOtherBase(t *testing.T) {
	withSharedPool(t, func(l *lab) {
		def := strangerWithOneDisk()
		l.makeLayer("kvm2", "/data/base", "")
		time.Sleep(time.Hour)
		l.makeLayer("kvm1", "/data/base", "")
		l.makeLayer("kvm1", def.Disks[0].Path, "/data/base")
		l.wantAdopted(def)
		l.apply()
		l.setMode(1, spec.ModeDrain)
		if p := l.plan(); len(p.Operations) > 0 || !strings.Contains(fmt.Sprint(p), "has another file /data/base") {
			l.t.Errorf("the plan: %+v", p)
		}
	})
}
