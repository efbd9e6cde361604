//go:build lab

package e2e

import (
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// sized declares a guest that prints its size at each boot and after each hot-plug.
const sized = `
instance "sized" {
  flavor    = flavor.tiny
  image     = image.linux
  pool      = pool.local
  user_data = file("sizes.sh")
  nic { network = network.lan }
  resize { confirm = "manual" }
}
`

// sizes is a script that prints a guest's size. It also brings hot-plugged vCPUs and memory online, as udev rules do in
// most guests.
const sizes = `#!/bin/sh
memory() { echo $(($(grep -l online /sys/devices/system/memory/memory*/state | wc -l) * 128)) MiB; }
echo has $(nproc) cpus, $(memory), $(cat /sys/block/vda/size) sectors, $(ls -d /sys/block/[sv]d* | wc -l) disks >/dev/console
( had=
while sleep 1; do
  for f in /sys/devices/system/cpu/cpu*/online; do read -r is <$f; [ "$is" = 1 ] || echo 1 >$f; done
  for f in /sys/devices/system/memory/memory*/state; do read -r is <$f; [ "$is" = online ] || echo online >$f; done
  now="$(nproc) cpus, $(memory), $(cat /sys/block/vda/size) sectors" # They grow one after the other.
  [ "$now" = "$had" ] || echo now $now >/dev/console
  had=$now
done ) 2>/dev/null &
`

// TestResize enlarges a running guest, which reboots from the same disk and sees its new size. A revert then restores
// the old size and disk, discarding later writes.
func TestResize(t *testing.T) {
	tier.Of(t, tier.CI)
	t.Parallel()
	const address = "instance.sized"
	f := newLinuxFleet(t, 2, sized)
	f.write("sizes.sh", sizes)
	f.edit("hosts.np.hcl", "  vcpus = 1\n", "  max_vcpus = 4\n  max_ram = \"1GiB\"\n  vcpus = 1\n")
	f.edit("hosts.np.hcl", "  max_vcpus", "  extra_specs = { \"quota:disk_total_iops_sec\" = 5000 }\n  max_vcpus")
	f.apply()
	before := f.ticks(address)[address]
	f.hasIOLimits(address, "total_iops_sec>5000")
	f.hears(f.log(address), `has 1 cpus, 128 MiB, 262144 sectors, 2 disks`)

	old := "  vcpus = 1\n  ram   = \"128MiB\"\n  disk  = \"128MiB\"\n"
	f.edit("hosts.np.hcl", old, strings.NewReplacer("1\n", "2\n", "128", "256").Replace(old)+"  swap  = \"64MiB\"\n")
	f.run("plan").says("!~  instance.sized", "vcpus 1 -> 2, ram 128 -> 256 MiB, disk 128 -> 256 MiB, swap 0 -> 64 MiB",
		"INTERRUPTS 1 guest")
	serial := f.serial(address)
	f.apply()
	f.hears(serial, `has 2 cpus, 256 MiB, 524288 sectors, 3 disks`)
	f.hasIOLimits(address, "total_iops_sec>5000", "total_iops_sec>5000")
	if after := f.ticks(address)[address]; after.Boots != before.Boots+1 {
		t.Errorf("it booted %d times before and %d times now: want one more, on the same disk",
			before.Boots, after.Boots)
	}
	f.settled()

	serial = f.serial(address)
	f.run("revert", "-auto-approve", address).says("!~  instance.sized", "ram 256 -> 128 MiB")
	f.hears(serial, `has 1 cpus, 128 MiB, 262144 sectors, 2 disks`)
	if again := f.ticks(address)[address]; again.Boots != before.Boots+1 {
		t.Errorf("it booted %d times before it was resized and %d times after that was reverted: want one more",
			before.Boots, again.Boots)
	}
	f.run("plan").says("its resize to tiny was reverted")
	f.settled()

	// Without manual confirmation and with hot-plug headroom, the resize is live. The guest then migrates with the
	// hot-plugged devices.
	f.edit("instances.np.hcl", "  resize { confirm = \"manual\" }\n", "")
	f.edit("hosts.np.hcl", "  ram   = \"256MiB\"\n", "  ram   = \"512MiB\"\n")
	f.edit("hosts.np.hcl", "  swap  = \"64MiB\"\n", "")
	f.edit("hosts.np.hcl", "total_iops_sec", "write_iops_sec")
	f.run("plan").says("~   instance.sized", "ram 128 -> 512 MiB", "while it runs")
	serial = f.serial(address)
	f.apply()
	f.hears(serial, `now 2 cpus, 512 MiB, 524288 sectors`)
	f.settled()
	f.run("migrate", "-auto-approve", address).ok()
	if moved := f.ticks(address)[address]; moved.Boots != before.Boots+1 {
		t.Errorf("it booted %d times before it was given more while it ran, and %d times after",
			before.Boots+1, moved.Boots)
	}
	f.hasIOLimits(address, "write_iops_sec>5000")
	f.edit("hosts.np.hcl", "= 5000", "= 0")
	f.apply()
	f.hasIOLimits(address)
	f.run("migrate", "-auto-approve", address).ok()
	f.settled()
}

// TestResizeOfAGuestThatIsSuspendedMeanwhile suspends a guest that has just started with an added disk, as the shutdown
// of its host would, and follows the advice where its memory can't be resumed.
func TestResizeOfAGuestThatIsSuspendedMeanwhile(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	const address = "instance.db"
	f := newCounterFleet(t, 1, `instance "db" {
  flavor = flavor.tiny
  image  = image.linux
  pool   = pool.local
  update { min_healthy_time = "20s" }
}`)
	f.apply()
	in := f.instance(address)
	f.edit("hosts.np.hcl", "  vcpus = 1\n", "  vcpus = 2\n  swap = \"64MiB\"\n")
	suspendDuringResize := func(savedSize string) result {
		p := f.begin("apply", "-auto-approve", "-json")
		p.began(address, "healthy")
		p.signal(syscall.SIGSTOP)
		f.lab.Virsh(in.HostName, "managedsave", in.UUID)
		f.lab.Exec(in.HostName, "truncate", "-s", savedSize, "/var/lib/libvirt/qemu/save/"+in.Domain+".save")
		p.signal(syscall.SIGCONT)
		return p.wait().exits(1)
	}
	runsWithOldSize := func() {
		f.ticks(address)
		text := f.lab.Virsh(in.HostName, "dumpxml "+in.UUID+"; dumpxml --inactive "+in.UUID)
		if strings.Count(text, ">1</vcpu>") != 2 || strings.Contains(text, "swap") {
			t.Fatalf("the resize isn't undone:\n%s", text)
		}
	}

	suspendDuringResize("+0").says("was saved before it had run")
	runsWithOldSize()

	suspendDuringResize("64K").says("virsh managedsave-remove " + in.UUID)
	f.lab.Virsh(in.HostName, "managedsave-remove", in.UUID)
	if undo := f.run("apply", "-auto-approve").exits(1); strings.Contains(undo.stderr, "virsh") {
		t.Errorf("the finished undo still gives the advice:\n%s", undo.stderr)
	}
	runsWithOldSize()
	f.apply()
	f.settled()
}

// hasIOLimits checks the limits of all disks, in the running domain and in its definition.
func (f *fleet) hasIOLimits(address string, want ...string) {
	f.t.Helper()
	in := f.instance(address)
	text := f.lab.Virsh(in.HostName, "dumpxml "+in.UUID+"; dumpxml --inactive "+in.UUID)
	if got := regexp.MustCompile(`\w+_sec>\d+`).FindAllString(text, -1); !slices.Equal(got, slices.Repeat(want, 2)) {
		f.t.Errorf("%s has the limits %q, want %q twice", address, got, want)
	}
}
