//go:build lab

package e2e

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const judged = `
instance "own" {
  flavor           = flavor.tiny
  image            = image.linux
  pool             = pool.local
  host             = host.kvm["1"]
  state            = "stopped"
  shutdown_timeout = "1s"
}
`

// refusingHook makes a host refuse every start once QEMU has opened the disks. No inspection can foresee that.
const refusingHook = `mkdir -p /etc/libvirt/hooks; cd /etc/libvirt/hooks
printf '#!/bin/sh\n[ "$2" != started ] || { echo no guests today >&2; exit 1; }\n' >qemu; chmod +x qemu`

// TestMovesThatWouldLoseSomething gives a guest of novaplan's a snapshot behind libvirt's back, and tries every move.
func TestMovesThatWouldLoseSomething(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	const guest = "instance.own"
	f := newCounterFleet(t, 3, judged)
	f.apply()
	domain := f.instance(guest).Domain
	root := func(host string) string {
		_, list, _ := strings.Cut(f.lab.Virsh(host, "domblklist", domain), "vda")
		return strings.Fields(list)[0]
	}
	before := root("kvm1")
	f.lab.Exec("kvm1", "qemu-img", "snapshot", "-c", "before-upgrade", before)
	f.lab.Exec("kvm1", "qemu-img", "bitmap", "--add", before, "marks") // QEMU writes to such a file when it opens it.
	refused := func(old, replacement, said string) {
		t.Helper()
		f.edit("instances.np.hcl", old, replacement)
		f.run("plan").exits(1).says(said, "snapshots inside", "qemu-img snapshot -d")
		f.edit("instances.np.hcl", replacement, old)
	}
	refused("pool.local", "pool.shared", "another pool")
	refused(`"stopped"`, `"shelved"`, "be shelved")
	f.edit("instances.np.hcl", `"stopped"`, `"running"`)
	f.edit("instances.np.hcl", `host             = host.kvm["1"]`, "")
	f.apply()
	f.run("migrate", "-auto-approve", guest).exits(1).says("snapshots inside", "migrate -cold")

	f.use("e2e", "12", strings.NewReplacer(`"stopped"`, `"running"`, "host ", "# ").Replace(judged))
	f.apply()
	f.lab.Exec("kvm2", "sh", "-c", refusingHook)
	f.lab.StopLibvirtd("kvm2") // It looks for hooks when it starts.
	f.lab.StartLibvirtd("kvm2")
	f.run("migrate", "-cold", "-auto-approve", guest).exits(1).says("no guests today", "stays on kvm1")
	if in := f.instance(guest); in.HostName != "kvm1" || in.State != "running" || root("kvm1") != before {
		t.Fatalf("it isn't back: %+v", in)
	}
	f.lab.Exec("kvm2", "rm", "/etc/libvirt/hooks/qemu")
	f.run("migrate", "-cold", "-auto-approve", guest).ok()
	f.lab.Exec("kvm2", "sh", "-c", "qemu-img snapshot -U -l "+root("kvm2")+" | grep before-upgrade")
	f.settled()
}
