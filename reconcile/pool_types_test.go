package reconcile_test

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/observe"
	"github.com/novaplan/novaplan/spec"
)

// wantCephKey makes the fleet's pool one of Ceph, with a key.
func (f *fleet) wantCephKey(key string) {
	f.opts.Unseal = func(s spec.Secret) (string, error) { return string(s.Sealed), nil }
	f.spec.Pools = []spec.Pool{{
		Address: "pool.vms", Name: "vms", Type: spec.PoolRBD, Path: "rbd:vms", Shared: true,
		Ceph: &spec.Ceph{Monitors: []string{"mon"}, User: "np", Key: spec.Secret{HMAC: []byte(key), Sealed: []byte(key)}},
	}}
}

// loginSpy is a driver for one host. It notes the last keys by pool.
type loginSpy struct {
	hypervisor.Host
	hypervisor.Driver
	target              hypervisor.Target
	observed, installed sync.Map
}

func (s *loginSpy) Open(ctx context.Context, t hypervisor.Target) (_ hypervisor.Host, err error) {
	if s.Host != nil {
		return nil, fmt.Errorf("%s is opened twice", t.Name)
	}
	s.Host, err = s.Driver.Open(ctx, t)
	s.target = t
	return s, err
}

func (s *loginSpy) PeekPool(ctx context.Context, p hypervisor.Pool) (hypervisor.PoolInfo, error) {
	login, _ := s.target.Ceph(ctx, p.Path)
	s.observed.Store(p.Path, login.Key)
	return observe.PeekPool(ctx, s.Host, p)
}

func (s *loginSpy) EnsurePool(ctx context.Context, p hypervisor.Pool) (hypervisor.PoolInfo, error) {
	login, _ := s.target.Ceph(ctx, p.Path)
	s.installed.Store(p.Path, login.Key)
	return s.Host.EnsurePool(ctx, p)
}

func TestCephLoginsFollowTheSpec(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, true)
		spy := &loginSpy{Driver: f.world}
		f.drv = spy
		f.wantCephKey("old")
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.apply()
		wantKey := func(want string) {
			t.Helper()
			if login, err := spy.target.Ceph(t.Context(), "rbd:vms"); login.Key != want {
				t.Errorf("operations get the key %q, want %q: %v", login.Key, want, err)
			}
		}
		f.wantCephKey("new")
		f.plan()
		if key, _ := spy.observed.Load("rbd:vms"); key != "new" {
			t.Errorf("the plan has tried the key %q", key)
		}
		wantKey("old")
		f.apply()
		f.passDays(1)
		if key, _ := spy.installed.Load("rbd:vms"); key != "new" {
			t.Errorf("the host has the key %q", key)
		}
		f.spec.Pools, f.spec.Instances = nil, nil
		f.apply()
		wantKey("new")
		before := f.rec.State().Trash.Len()
		if f.passDays(9); before == 0 || f.rec.State().Trash.Len() > 0 {
			t.Errorf("%d of %d entries stay in the trash", f.rec.State().Trash.Len(), before)
		}
	})
}

func TestDriftControlWaitsForCeph(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		f.wantCephKey("key")
		f.startController()
		defer f.kill()
		f.wantInstances(2)
		f.spec.Instances[1].State = spec.Stopped
		f.apply()
		f.setSettings(state.Settings{Drift: map[string]state.DriftPolicy{"stopped": state.DriftMend}})
		defer f.startDriftController(driftcontrol.Options{})()
		in, host := f.vm(0)
		approvals := f.rec.State().Approvals
		f.world.SetCephHung("rbd:vms", true)
		time.Sleep(2 * time.Minute)
		if err := f.openHost(host).DestroyDomain(t.Context(), in.UUID); err != nil {
			t.Fatal(err)
		}
		time.Sleep(30 * time.Minute)
		if got := f.reports(); f.rec.State().Approvals != approvals || !slices.Contains(got, "pool "+string(in.Host)) {
			t.Errorf("while Ceph hangs: %v\n%s", got, f.dump())
		}
		f.world.SetCephHung("rbd:vms", false)
		time.Sleep(5 * time.Minute)
		if got := f.reports(); len(got) > 0 || f.powerOf(in.UUID) != hypervisor.PowerRunning {
			t.Errorf("afterwards: %v\n%s", got, f.dump())
		}
		in, host = f.vm(1)
		if err := f.openHost(host).DeleteVolume(t.Context(), disk.HostPool(in.Pool), path.Base(in.Disks[0].Path)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(15 * time.Minute)
		f.plan() // It makes no scan, and must not forget the last one.
		time.Sleep(2 * time.Minute)
		if got := f.reports(); !slices.Equal(got, []string{"disk " + string(in.Address)}) {
			t.Errorf("with a deleted disk: %v", got)
		}
	})
}

func TestResizeWaitsForLvextend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.spec.Pools[0].Type, f.spec.Pools[0].Path = spec.PoolLogical, "/dev/vg0"
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.apply()
		in, _ := f.vm(0)
		f.spec.Flavors = slices.Clone(f.spec.Flavors)
		f.spec.Flavors[0].Disk = 20480
		if p := f.plan(); len(p.Operations) > 0 ||
			!strings.Contains(fmt.Sprint(p.Errors), "lvextend -L 20480m "+in.Disks[0].Path) {
			t.Fatalf("%d operations, and the errors %v", len(p.Operations), p.Errors)
		}
		if err := f.world.ExtendVolume("kvm1", in.Disks[0].Path, 20<<30); err != nil {
			t.Fatal(err)
		}
		f.apply()
		if in, _ = f.vm(0); in.Disks[0].MiB() != 20480 {
			t.Errorf("the disk is %+v\n%s", in.Disks[0], f.dump())
		}
		f.checkPlanEmpty()
	})
}
