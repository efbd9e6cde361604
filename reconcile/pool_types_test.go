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

// wantCephKey makes the lab's pool one of Ceph, with a key.
func (l *lab) wantCephKey(key string) {
	l.opts.Unseal = func(s spec.Secret) (string, error) { return string(s.Sealed), nil }
	l.spec.Pools = []spec.Pool{{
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
		l := newLab(t, 1, true)
		spy := &loginSpy{Driver: l.world}
		l.drv = spy
		l.wantCephKey("old")
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.apply()
		wantKey := func(want string) {
			t.Helper()
			if login, err := spy.target.Ceph(t.Context(), "rbd:vms"); login.Key != want {
				t.Errorf("operations get the key %q, want %q: %v", login.Key, want, err)
			}
		}
		l.wantCephKey("new")
		l.plan()
		if key, _ := spy.observed.Load("rbd:vms"); key != "new" {
			t.Errorf("the plan has tried the key %q", key)
		}
		wantKey("old")
		l.apply()
		l.passDays(1)
		if key, _ := spy.installed.Load("rbd:vms"); key != "new" {
			t.Errorf("the host has the key %q", key)
		}
		l.spec.Pools, l.spec.Instances = nil, nil
		l.apply()
		wantKey("new")
		before := l.rec.State().Trash.Len()
		if l.passDays(9); before == 0 || l.rec.State().Trash.Len() > 0 {
			t.Errorf("%d of %d entries stay in the trash", l.rec.State().Trash.Len(), before)
		}
	})
}

func TestDriftControlWaitsForCeph(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		l.wantCephKey("key")
		l.startController()
		defer l.kill()
		l.wantInstances(2)
		l.spec.Instances[1].State = spec.Stopped
		l.apply()
		l.setSettings(state.Settings{Drift: map[string]state.DriftPolicy{"stopped": state.DriftMend}})
		defer l.startDriftController(driftcontrol.Options{})()
		in, host := l.vm(0)
		approvals := l.rec.State().Approvals
		l.world.SetCephHung("rbd:vms", true)
		time.Sleep(2 * time.Minute)
		if err := l.openHost(host).DestroyDomain(t.Context(), in.UUID); err != nil {
			t.Fatal(err)
		}
		time.Sleep(30 * time.Minute)
		if got := l.reports(); l.rec.State().Approvals != approvals || !slices.Contains(got, "pool "+string(in.Host)) {
			t.Errorf("while Ceph hangs: %v\n%s", got, l.dump())
		}
		l.world.SetCephHung("rbd:vms", false)
		time.Sleep(5 * time.Minute)
		if got := l.reports(); len(got) > 0 || l.powerOf(in.UUID) != hypervisor.PowerRunning {
			t.Errorf("afterwards: %v\n%s", got, l.dump())
		}
		in, host = l.vm(1)
		if err := l.openHost(host).DeleteVolume(t.Context(), disk.HostPool(in.Pool), path.Base(in.Disks[0].Path)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(15 * time.Minute)
		l.plan() // It makes no scan, and must not forget the last one.
		time.Sleep(2 * time.Minute)
		if got := l.reports(); !slices.Equal(got, []string{"disk " + string(in.Address)}) {
			t.Errorf("with a deleted disk: %v", got)
		}
	})
}

func TestResizeWaitsForLvextend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.spec.Pools[0].Type, l.spec.Pools[0].Path = spec.PoolLogical, "/dev/vg0"
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.apply()
		in, _ := l.vm(0)
		l.spec.Flavors = slices.Clone(l.spec.Flavors)
		l.spec.Flavors[0].Disk = 20480
		if p := l.plan(); len(p.Operations) > 0 ||
			!strings.Contains(fmt.Sprint(p.Errors), "lvextend -L 20480m "+in.Disks[0].Path) {
			t.Fatalf("%d operations, and the errors %v", len(p.Operations), p.Errors)
		}
		if err := l.world.ExtendVolume("kvm1", in.Disks[0].Path, 20<<30); err != nil {
			t.Fatal(err)
		}
		l.apply()
		if in, _ = l.vm(0); in.Disks[0].MiB() != 20480 {
			t.Errorf("the disk is %+v\n%s", in.Disks[0], l.dump())
		}
		l.checkPlanEmpty()
	})
}
