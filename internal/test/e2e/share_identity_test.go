//go:build lab

package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const guestOnShare = `
instance "db" {
  flavor           = flavor.tiny
  image            = image.linux
  pool             = pool.shared
  host             = host.kvm["1"]
  autostart        = true
  shutdown_timeout = "1s"
}
`

// mountLate mounts the share over its mount point, as the libvirtd of a running host sees that.
func (f *fleet) mountLate(host string) {
	f.t.Helper()
	f.shell(`nsenter -t "$(cat "$(dirname "$0")/libvirtd.pid")" -m mount --bind "$1" "$2"`,
		f.lab.Host(host).Socket, f.lab.Shared.Outside, f.lab.Shared.Inside)
}

// bootWithShare reboots a host with the file system of an image as its share.
func (f *fleet) bootWithShare(host, image string) {
	f.t.Helper()
	f.lab.KillHost(host)
	f.shell(`mount -o loop "$0" "$1"`, image, f.lab.Shared.Outside)
	defer f.shell(`umount "$0"`, f.lab.Shared.Outside)
	f.lab.StartLibvirtd(host)
}

// TestShareComesAfterAutostart: a host boots on old files under its mount point, and gets the share before anybody looks.
func TestShareComesAfterAutostart(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newCounterFleet(t, 1, guestOnShare)
	f.apply()
	share, domain := f.lab.Shared.Outside, f.instance("instance.db").Domain
	boot := func() {
		f.lab.StartLibvirtd("kvm1")
		f.until(func() bool { return strings.Contains(f.lab.Virsh("kvm1", "domstate", domain), "running") })
	}
	f.lab.KillHost("kvm1")
	boot()
	f.run("reboot", "-auto-approve", "db").ok() // An ordinary boot leaves no stray.

	f.lab.KillHost("kvm1")
	f.shell(`mv "$0" "$0.true"; cp -a "$0.true" "$0"`, share)
	boot()
	f.shell(`mv "$0" "$0.old"; mv "$0.true" "$0"`, share)
	f.mountLate("kvm1")
	f.run("reboot", "-auto-approve", "db").exits(1).says("autostart has started it")
	f.run("status").says("critical", "frozen")
	f.run("resolve", "db", "-keep", "kvm1", "-auto-approve").exits(1).says("still runs on files")
	f.lab.Virsh("kvm1", "destroy", domain)
	f.run("resolve", "db", "-keep", "kvm1", "-auto-approve").ok()
	f.apply()
	f.settled()
}

// TestSnapshotOfAShareGetsNoGuest: a copy of a whole file system has the marker's very ctime, as a snapshot has.
func TestSnapshotOfAShareGetsNoGuest(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newCounterFleet(t, 3, strings.Replace(guestOnShare, "autostart        = true", `state = "stopped"`, 1))
	original := filepath.Join(filepath.Dir(f.lab.Shared.Outside), "share.ext4")
	f.shell(`truncate -s 2G "$0"; mkfs.ext4 -q "$0"`, original)
	for _, host := range []string{"kvm1", "kvm2", "kvm3"} {
		f.bootWithShare(host, original)
	}
	f.apply()
	f.shell(`sync; cp --sparse=always "$0" "$0.snapshot"`, original)
	f.bootWithShare("kvm2", original+".snapshot")

	f.edit("instances.np.hcl", `kvm["1"]`, `kvm["2"]`)
	f.run("apply", "-auto-approve").exits(1).says("is not the storage that kvm1 has there")
	f.lab.KillHost("kvm1")
	f.run("fence", "kvm1", "-by-hand", "-auto-approve")
	f.run("apply", "-auto-approve").exits(1).says("a snapshot or a mirror")
	f.bootWithShare("kvm2", original)
	f.run("apply", "-auto-approve")
	if in := f.instance("instance.db"); !strings.Contains(in.Host, "2") {
		t.Errorf("the guest is on %s", in.Host)
	}
}
