//go:build lab

package kvm

import (
	"crypto/rand"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/conformance"
	"github.com/novaplan/novaplan/reconcile/hypervisor/distro"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt"
)

var san = hypervisor.Pool{Path: "/dev/san", Shared: true}

func patientDriver() hypervisor.Driver {
	return libvirt.New(libvirt.Options{CallTimeout: 5 * time.Minute, DialTimeout: time.Minute, HeartbeatTimeout: time.Minute})
}

func groupsConform(f fleet) {
	conformance.RunPools(f.T, func(*testing.T) conformance.Fixture {
		return conformance.Fixture{
			Driver: patientDriver(), Hosts: [2]hypervisor.Target{f.target("kvm1"), f.target("kvm2")},
			SharedPool: hypervisor.Pool{Path: "/srv/vms", Shared: true},
			LocalPool:  hypervisor.Pool{Path: "/var/lib/libvirt/images"},
			Pools:      []hypervisor.Pool{{Path: "/dev/own"}, san}, VirtType: "kvm", Arch: "x86_64",
		}
	})
}

func (f fleet) open(host string) hypervisor.Host {
	h, err := patientDriver().Open(f.Context(), f.target(host))
	f.must(err)
	f.Cleanup(func() { h.Close() })
	return h
}

func (f fleet) wantError(err, want error, parts ...string) {
	f.Helper()
	if !errors.Is(err, want) {
		f.Fatalf("got %v, want %v", err, want)
	}
	f.want(err.Error(), parts...)
}

// sharedGroupDriver changes the group through host a, and checks what b makes of that.
func sharedGroupDriver(f fleet) {
	ctx, a, b, name := f.Context(), f.open("kvm1"), f.open("kvm2"), "np-"+rand.Text()[:6]
	create := func(h hypervisor.Host, name string, bytes int64) error {
		_, err := h.CreateVolume(ctx, san, hypervisor.VolumeSpec{Name: name, Format: "raw", Bytes: bytes})
		return err
	}
	get := func() error { _, err := b.GetVolume(ctx, san, name); return err }
	device, mapped := "/dev/san/"+name, "/dev/mapper/san-"+strings.ReplaceAll(name, "-", "--")
	f.wantError(get(), hypervisor.ErrNotFound)
	f.wantError(create(a, name, 1<<40), hypervisor.ErrNoSpace)
	f.must(create(a, name, 1))
	f.wantError(create(b, name, 1), hypervisor.ErrExists)
	here, errHere := a.StatFiles(ctx, []string{device})
	there, errThere := b.StatFiles(ctx, []string{mapped})
	if f.must(errors.Join(errHere, errThere)); here[device].Changed == 0 || here[device] != there[mapped] {
		f.Errorf("one volume is %v and %v", here, there)
	}

	f.on("kvm1", "lvextend -L 8m "+device)
	f.wantError(get(), hypervisor.ErrState, "vgchange --refresh san")
	_, err := b.ListVolumes(ctx, san)
	f.wantError(err, hypervisor.ErrState)
	_, err = b.GetVolume(ctx, san, "never")
	f.wantError(err, hypervisor.ErrNotFound)
	f.on("kvm2", "vgchange --refresh san")
	f.must(get())
	f.on("kvm1", "lvcreate -sn copy -L 4m "+device)
	f.wantError(a.DeleteVolume(ctx, san, name), hypervisor.ErrState, "/dev/san/copy")
	f.on("kvm1", "lvremove -f san/copy")
	f.wantError(a.DeleteVolume(hypervisor.WithinBoot(ctx, "earlier"), san, name), hypervisor.ErrUnreachable, "rebooted")
	f.must(a.DeleteVolume(hypervisor.WithinBoot(ctx, f.on("kvm1", bootID)), san, name))
	f.wantError(get(), hypervisor.ErrNotFound)

	// The old device is still there, and is taken neither for the new volume nor for its absence.
	f.must(create(a, name, 1))
	f.wantError(get(), hypervisor.ErrRefused, string(hypervisor.PoolWontActivate))
	f.on("kvm2", distro.RemoveStaleDevices("san"))
	f.must(errors.Join(get(), a.DeleteVolume(ctx, san, name)))
	name += ".0.label"
	for range 2 {
		f.must(errors.Join(create(a, name, 1), get(), a.DeleteVolume(ctx, san, name)))
	}
	_, err = b.EnsurePool(ctx, hypervisor.Pool{Path: "/dev/absent"})
	f.wantError(err, hypervisor.ErrRefused, string(hypervisor.PoolNoGroup))
}
