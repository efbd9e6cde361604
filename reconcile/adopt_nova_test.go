package reconcile_test

import (
	"fmt"
	"path"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// novaBase and the config drive have "image" in their names, because the fixture takes other unused files for leaks.
const novaBase = "/var/lib/nova/instances/_base/image"

// novaGuest returns a domain with the name and the files that OpenStack Nova gives.
func novaGuest() hypervisor.Definition {
	def := stranger(1)
	def.Name = "instance-0000002a"
	for i, name := range []string{"disk", "disk.eph0", "image.config"} {
		def.Disks[i].Path = path.Join("/var/lib/nova/instances", def.UUID, name)
	}
	return def
}

// wantNovaGuest starts novaGuest on kvm1, and gives it a block.
func wantNovaGuest(f *fleet) {
	def := novaGuest()
	f.plan()
	h := f.world.OpenDirect("kvm1")
	create := func(file string, v hypervisor.VolumeSpec) {
		_, err := h.EnsurePool(f.t.Context(), f.poolOfFile(file))
		f.must(err)
		v.Name = path.Base(file)
		_, err = h.CreateVolume(f.t.Context(), f.poolOfFile(file), v)
		f.must(err)
	}
	create(novaBase, hypervisor.VolumeSpec{Format: "raw", Bytes: 4096})
	create(def.Disks[0].Path,
		hypervisor.VolumeSpec{Format: "qcow2", Bytes: 10 << 30, BackingPath: novaBase, BackingFormat: "raw"})
	for _, d := range def.Disks[1:] {
		create(d.Path, hypervisor.VolumeSpec{Format: "raw", Bytes: 4096})
	}
	f.wantAdopted(def)
	f.spec.Instances[0].Name = "web"
}

func adoptedFromNova(f *fleet) {
	wantNovaGuest(f)
	f.spec.Hosts[0].NovaComputeOff = true
}

func TestNovasGuestNeedsTheWordForItsOwnHost(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		wantNovaGuest(f)
		f.spec.Hosts[1].NovaComputeOff = true
		if p := f.plan(); len(p.Errors) != 1 || !strings.Contains(p.Errors[0].Summary, "managed by OpenStack Nova") {
			t.Errorf("errors %+v", p.Errors)
		}
		f.spec.Hosts[0].NovaComputeOff = true
		if p := f.plan(); len(p.Errors) > 0 || !strings.Contains(fmt.Sprint(p.Warnings), "overlay networks") {
			t.Errorf("errors %+v, warnings %+v", p.Errors, p.Warnings)
		}
	})
}

// The migration keeps the marks, but a layer in the guest's new pool can't be added to a base in Nova's folder.
func TestReplicaFollowsAGuestOutOfNovasFolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, false)
		f.startController()
		defer f.kill()
		def := novaGuest()
		def.Disks, f.spec.Hosts[0].NovaComputeOff = def.Disks[:1], true
		f.wantAdopted(def)
		f.apply()
		f.replicateOnSecond()
		f.setMode(3, spec.ModeActive)
		f.apply()
		f.do(plan.Ask{Action: plan.AskMigrate, Instance: f.only().Address, Host: "host.kvm3"})
		f.writeAll(3)
		f.checkReplicasFollow()
		for _, d := range f.rec.State().ReplicaOf(f.only()).Copy.Disks {
			if path.Dir(d.Base) != f.spec.Pools[0].Path {
				t.Errorf("the replica has %s", d.Base)
			}
		}
	})
}

func TestKillWhileLeavingNova(t *testing.T) {
	tier.Of(t, tier.Quick, tier.CI)
	killAtEach(t, scenario{"leave Nova", false, adoptedFromNova, drainFirst, 1}, func(f *fleet) {
		f.checkConverged()
		d := f.domainOf(novaGuest())
		in, _ := f.rec.State().Instances.Get("instance.instance-0000002a")
		if d.Name != "np-0a0a0a0a-web" || in.Domain != d.Name || in.Pool.Path != f.spec.Pools[0].Path {
			f.t.Errorf("domain %s is recorded as %s in %s", d.Name, in.Domain, in.Pool.Path)
		}
		for _, file := range f.world.Truth().Disks {
			if file.Host != "kvm1" && strings.HasPrefix(file.Path, "/var/lib/nova/") {
				f.t.Errorf("%s has got %s", file.Host, file.Path)
			}
		}
		if !f.fileIsThere(novaBase) {
			f.t.Error("the base file is gone")
		}
	})
}
