//go:build lab

package e2e

import (
	"path/filepath"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// upgraded has named CPU models, whose flags libvirt compares as it does those of every KVM guest's default CPU.
const upgraded = `
flavor "two" {
  for_each    = { sockets = 1, cores = 2 }
  vcpus       = 2
  ram         = "128MiB"
  disk        = "128MiB"
  extra_specs = { "hw:cpu_model" = "kvm64", "hw:cpu_cores" = each.value }
}

instance "sockets" {
  flavor = flavor.two["sockets"]
  image  = image.linux
  pool   = pool.shared
}

instance "cores" {
  flavor           = flavor.two["cores"]
  image            = image.linux
  pool             = pool.shared
  shutdown_timeout = "1s"
  # state
}
`

// TestRollFromDebian12To13 upgrades three hosts under a guest with two cores in a socket, which can cross only cold.
// Each plan says so beforehand, and no migration fails.
func TestRollFromDebian12To13(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	const cores, sockets = "instance.cores", "instance.sockets"
	f := newCounterFleet(t, 3, upgraded)
	script, err := filepath.Abs("../../../examples/lab/lab")
	if err != nil {
		t.Fatal(err)
	}
	f.env = []string{"LAB=" + script, "NAME=" + f.lab.Name}
	roll := []string{"roll", "-auto-approve", "-run", `"$LAB" kill-host -name "$NAME" "$HOST" && ` +
		`"$LAB" up -name "$NAME" -host "$HOST:release=trixie" && "$LAB" start-host -name "$NAME" "$HOST"`}
	f.apply()
	before := f.ticks(cores, sockets)

	// The guest stays on Debian 12 for as long as it can.
	f.run(roll...).exits(1).says("stopped after 2 of 3 hosts", cores+" fits on no other host",
		"without the CPU flag ht", "novaplan migrate -cold")
	f.ranOn(before)
	f.run("migrate", "-auto-approve", "-cold", cores).ok()
	f.bootedAgain(cores, before[cores], 1)
	before[cores] = f.ticks(cores)[cores]
	f.run(roll...).ok().says("kvm3 is back and healthy")
	f.settled()
	f.run("migrate", "-auto-approve", cores).ok()
	f.ranOn(before)
	f.settled()

	// The way back is cold too, and an upgrade without a reboot changes nothing for a guest that runs.
	old := "kvm1"
	if f.instanceIn(f.status(), cores).HostName == old {
		old = "kvm2"
	}
	f.lab.SetTraits(old)
	f.run("migrate", "-auto-approve", "-to", old, cores).exits(1).says("which the host's QEMU lacks")
	f.run("migrate", "-auto-approve", "-cold", "-to", old, cores).ok()
	f.lab.SetTraits(old, "release=trixie")
	f.run("migrate", "-auto-approve", cores).exits(1).says("without the CPU flag ht")

	// Its saved memory is refused as well.
	f.edit("instances.np.hcl", "# state", `state = "suspended"`)
	f.apply()
	f.edit("instances.np.hcl", `state = "suspended"`, "")
	f.run("apply", "-auto-approve").exits(1).says("virsh managedsave-remove")
	f.lab.Virsh(old, "managedsave-remove", f.instanceIn(f.status(), cores).UUID)
	f.run("start", "-auto-approve", cores).ok()
	f.run("migrate", "-auto-approve", cores).ok()
	f.settled()
}
