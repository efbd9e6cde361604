package sim

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

var (
	cephPool    = hypervisor.Pool{Path: "rbd:vms", Shared: true}
	sharedGroup = hypervisor.Pool{Path: "/dev/san", Shared: true}
	localGroup  = hypervisor.Pool{Path: "/dev/vg0"}
)

func addDevice(t *testing.T, h hypervisor.Host, pool hypervisor.Pool, name string) hypervisor.Content {
	t.Helper()
	v, err := h.CreateVolume(t.Context(), pool, hypervisor.VolumeSpec{Name: name, Format: "raw", Bytes: gib})
	must(t, err)
	return hypervisor.Content{Path: v.Path, Format: "raw"}
}

// startOn starts a new guest with one disk.
func startOn(t *testing.T, w *World, host, name string, disk hypervisor.Content) error {
	t.Helper()
	id, err := w.DefineForeign(host, name, disk.Path)
	must(t, err)
	return open(t, w, host).StartDomain(t.Context(), id)
}

func wantViolations(t *testing.T, w *World, kinds ...ViolationKind) {
	t.Helper()
	got := w.Truth().Violations
	if !slices.EqualFunc(got, kinds, func(v Violation, kind ViolationKind) bool { return v.Kind == kind }) {
		t.Errorf("violations %v, want %v", got, kinds)
	}
}

func TestLogicalVolumeIsStaleUntilACopyIsWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := New(Options{UploadSpeed: 1 << 10})
		h := open(t, w, "a")
		half, whole := addDevice(t, h, localGroup, "half"), addDevice(t, h, localGroup, "whole")
		must(t, h.CopyVolume(t.Context(), "x", hypervisor.VolumeCopy{To: whole}, nil))
		must(t, startOn(t, w, "a", "whole", whole))
		wantViolations(t, w)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		want(t, "a copy without a caller", h.CopyVolume(ctx, "x", hypervisor.VolumeCopy{To: half}, nil), hypervisor.ErrUnknown)
		time.Sleep(time.Hour)
		must(t, startOn(t, w, "a", "half", half))
		wantViolations(t, w, StaleDisk, IncompleteDisk)
	})
}

func TestWrongFormatGarbles(t *testing.T) {
	w := New(Options{})
	h := open(t, w, "a")
	addDisk(t, h, localPool, "disk")
	to := addDevice(t, h, cephPool, "copy")
	must(t, h.CopyVolume(t.Context(), "x", hypervisor.VolumeCopy{
		From: hypervisor.Content{Path: localPool.Path + "/base", Format: "raw"}, To: to,
	}, nil))
	must(t, startOn(t, w, "a", "guest", to))
	wantViolations(t, w, GarbledDisk)
}

func TestLateChangeRuinsSharedGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := New(Options{GroupChange: time.Second})
		a, b := open(t, w, "a"), open(t, w, "b")
		addDevice(t, a, sharedGroup, "one")
		addDevice(t, b, sharedGroup, "two")
		wantViolations(t, w)
		must(t, w.Do("late a DeleteVolume 1m"))
		want(t, "a late deletion", a.DeleteVolume(t.Context(), sharedGroup, "one"), hypervisor.ErrUnknown)
		addDevice(t, b, sharedGroup, "three")
		time.Sleep(time.Hour)
		wantViolations(t, w, RuinedGroup)
	})
}

func TestCutOffGuestWritesAgainOnceUnblocked(t *testing.T) {
	w, login := New(Options{}), hypervisor.CephLogin{}
	disk := addDevice(t, open(t, w, "a"), cephPool, "disk")
	must(t, startOn(t, w, "a", "old", disk))
	clients, err := w.ListClients(t.Context(), login, disk.Path)
	must(t, err)
	must(t, w.Do("ceph a cut"))
	must(t, startOn(t, w, "b", "new", disk))
	must(t, w.Block(t.Context(), login, clients.Watchers[0]))
	must(t, w.Do("ceph a back"))
	wantViolations(t, w)
	must(t, w.Unblock(t.Context(), login, clients.Watchers[0]))
	wantViolations(t, w, SecondWriter)
}

func TestStartWaitsForCeph(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := New(Options{})
		h := open(t, w, "a")
		disk := addDevice(t, h, cephPool, "disk")
		must(t, w.Do("ceph rbd:vms hang"))
		started := make(chan error, 1)
		go func() { started <- startOn(t, w, "a", "guest", disk) }()
		time.Sleep(time.Hour)
		_, err := h.ListVolumes(t.Context(), cephPool)
		want(t, "a list", err, errCephTimeout)
		if _, err := h.ListDomains(t.Context()); err != nil || len(started) > 0 {
			t.Errorf("the host answers %v, and %d starts have returned", err, len(started))
		}
		must(t, w.Do("ceph rbd:vms resume"))
		must(t, <-started)
	})
}
