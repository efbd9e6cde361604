package disk

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

var cephPool = hypervisor.Pool{Path: "rbd:vms", Shared: true}

// cephHosts returns two hosts of a Ceph pool, and an image of 2 MiB in a file of 1.
func cephHosts(t *testing.T) (w *sim.World, hosts []hypervisor.Host, file File) {
	w = sim.New(sim.Options{})
	login := func(context.Context, string) (hypervisor.CephLogin, error) {
		return hypervisor.CephLogin{Monitors: []string{"mon"}, User: "np", Key: "a2V5"}, nil
	}
	for _, name := range []string{"a", "b"} {
		h, err := w.Open(t.Context(), hypervisor.Target{Name: name, URI: "sim://" + name, Ceph: login})
		if err != nil {
			t.Fatal(err)
		}
		hosts = append(hosts, h)
	}
	file, err := Simulated{Size: mib, VirtualSize: 2 * mib}.Fetch(t.Context(), spec.Image{Format: "qcow2"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return w, hosts, file
}

func ensureInCeph(t *testing.T, h hypervisor.Host, file File) Image {
	got, err := NewCache(CacheOptions{}).EnsureImage(t.Context(), h, cephPool, file, nil)
	if err != nil {
		t.Error(err)
	}
	return got
}

func TestSlowUploadIntoCephIsAwaited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, hosts, file := cephHosts(t)
		w.Inject(sim.Fault{Kind: sim.Delay, Method: "CopyVolume", After: time.Minute, Times: 1})
		var both sync.WaitGroup
		for _, h := range hosts {
			both.Go(func() { ensureInCeph(t, h, file) })
		}
		if both.Wait(); len(w.Truth().Disks) != 2 {
			t.Errorf("got %+v, want one image and its marker", w.Truth().Disks)
		}
	})
}

func TestBrokenUploadIntoCephLeavesNoFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, hosts, file := cephHosts(t)
		for _, method := range []string{"CopyVolume", "DeleteVolume"} {
			w.Inject(sim.Fault{Kind: sim.Drop, Method: method})
		}
		if _, err := NewCache(CacheOptions{}).EnsureImage(t.Context(), hosts[0], cephPool, file, nil); err == nil {
			t.Fatal("the upload has succeeded")
		}
		w.ClearFaults("")
		ensureInCeph(t, hosts[1], file)
		if ensureInCeph(t, hosts[0], file); len(w.Truth().Disks) != 3 {
			t.Errorf("got %+v, want one image and two markers", w.Truth().Disks)
		}
	})
}

func TestCloneIsFinishedAndKeepsItsParent(t *testing.T) {
	_, hosts, file := cephHosts(t)
	ctx, h, at := t.Context(), hosts[0], Named("host.a", cephPool, "root.img")
	image := ensureInCeph(t, h, file)
	if _, err := at.Clone(ctx, h, image, "raw", image.Bytes); err != nil {
		t.Fatal(err)
	}
	_, err := EnsureVolume(ctx, h, cephPool, Volume{Name: at.Name, Format: "raw", Bytes: 5 * mib, Backing: image})
	if v, _ := at.Get(ctx, h); err != nil || v.Bytes != 5*mib {
		t.Errorf("the clone has %d bytes: %v", v.Bytes, err)
	}
	if err := Delete(ctx, h, cephPool, NameOf(image.Path)); !errors.Is(err, ErrInUse) {
		t.Errorf("deleting its parent: %v", err)
	}
}

func TestImageInCephCountsUnpacked(t *testing.T) {
	_, hosts, file := cephHosts(t)
	file.poolQuota = new(file.VirtualSize - 1)
	_, err := NewCache(CacheOptions{}).EnsureImage(t.Context(), hosts[0], cephPool, file, nil)
	if !errors.Is(err, ErrTooLarge) {
		t.Errorf("got %v, want a refusal by the quota", err)
	}
}
