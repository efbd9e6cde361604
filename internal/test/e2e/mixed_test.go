//go:build lab

package e2e

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestMixedFleet takes guests through their lives on the quickstart's hosts, when no two of those are alike.
func TestMixedFleet(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	const shipped = "user=libvirt-qemu,lang=de,names=none"
	for _, mix := range []struct {
		name   string
		traits [3]string // the oldest release comes first
		pool   string    // of the guests that stay
	}{
		{"Debian11To13", [3]string{
			"release=bullseye," + shipped,
			"clock=+10m,proxy,without=network+nodedev," + shipped,
			"release=trixie,var=2G,without=interface," + shipped,
		}, "local"},
		{"Debian12ToBackportsRootSquashed", [3]string{
			"shared=squash", "shared=squash,release=trixie", "shared=squash,release=trixie-backports",
		}, "shared"},
	} {
		t.Run(mix.name, func(t *testing.T) {
			tier.Of(t, tier.All)
			t.Parallel()
			f := quickstart(t, labtest.Traits("kvm1", mix.traits[0]), labtest.Traits("kvm2", mix.traits[1]),
				labtest.Traits("kvm3", mix.traits[2]))
			f.run("doctor").ok()
			t.Run("Migrate", func(t *testing.T) { f.in(t).migratesBetweenAllHosts() })
			t.Run("Stay", func(t *testing.T) { f.in(t).operatesOnEachHost(mix.pool) })
		})
	}
}

const smallFlavor = `
flavor "tiny" {
  vcpus = 1
  ram   = "128MiB"
  disk  = "128MiB"
}
`

// travellers begin on the oldest host, whose machine type the others know too.
const travellers = `
instance "traveller" {
  for_each        = { local = pool.local, shared = pool.shared }
  flavor          = flavor.tiny
  image           = image.linux
  pool            = each.value
  trash_retention = "0s"
  nic { network = network.lan }
  host = host.kvm1
}
`

// migratesBetweenAllHosts moves a guest of each pool live along every ordered pair of hosts, then cold into and out of
// each host.
func (f *fleet) migratesBetweenAllHosts() {
	both := []string{`instance.traveller["local"]`, `instance.traveller["shared"]`}
	f.write("instances.np.hcl", smallFlavor+travellers)
	f.apply()
	f.edit("instances.np.hcl", "host = host.kvm1", "")
	// They keep the virtio queues with which they have booted there, also while they run under Debian 13's QEMU.
	f.edit("fleet.np.hcl", `host "kvm2" {`, `host "kvm2" {`+"\ncapabilities = { large_virtqueues = \"false\" }")
	f.apply()
	migrate := func(to string, flags ...string) {
		f.run(append(append([]string{"migrate", "-auto-approve", "-to", to}, flags...), both...)...).ok()
		for _, in := range f.status().Instances {
			if in.HostName != to {
				f.t.Fatalf("%s is on %s, want %s", in.Address, in.HostName, to)
			}
		}
	}
	before := f.ticks(both...)
	for to := range strings.FieldsSeq("kvm2 kvm3 kvm1 kvm3 kvm2 kvm1") {
		migrate(to)
		f.ranOn(before)
	}
	for i, to := range []string{"kvm3", "kvm2", "kvm1"} {
		migrate(to, "-cold")
		for address, tick := range f.ticks(both...) {
			if want := before[address].Boots + i + 1; tick.Boots != want {
				f.t.Errorf("on %s, the disk of %s has booted %d times, want %d", to, address, tick.Boots, want)
			}
		}
	}
	f.whole(func(address string) bool { return address == both[0] }, both...)
	f.settled()
	f.run("destroy", "-auto-approve").ok()
	f.empty()
}

const residents = `
locals {
  hosts = { kvm1 = host.kvm1, kvm2 = host.kvm2, kvm3 = host.kvm3 }
}

instance "resident" {
  for_each = local.hosts
  flavor   = flavor.tiny
  image    = image.linux
  pool     = pool.%s
  host     = each.value
  nic { network = network.lan }
  # volume
}
`

const residentVolumes = `
volume "data" {
  for_each = local.hosts
  size     = "32MiB"
  pool     = pool.%s
}
`

const residentSnapshots = `
snapshot "kept" {
  for_each = local.hosts
  instance = instance.resident[each.key]
}
`

// operatesOnEachHost creates a guest on every host, snapshots it, attaches a volume and resizes it. The guests confirm
// the changes at their consoles.
func (f *fleet) operatesOnEachHost(pool string) {
	all := []string{`instance.resident["kvm1"]`, `instance.resident["kvm2"]`, `instance.resident["kvm3"]`}
	f.write("instances.np.hcl", smallFlavor+fmt.Sprintf(residents, pool))
	f.apply()
	before := f.ticks(all...)

	f.write("snapshots.np.hcl", residentSnapshots)
	f.apply()
	f.run("snapshot", "list").ok().says(`kept["kvm1"]`, `kept["kvm2"]`, `kept["kvm3"]`)

	f.write("volumes.np.hcl", fmt.Sprintf(residentVolumes, pool))
	f.edit("instances.np.hcl", "# volume", "attach { volume = volume.data[each.key] }")
	f.apply()
	const volume = `/dev/$(grep -l ^data /sys/block/*/serial | cut -d/ -f4)`
	f.answer(all, "until [ -b "+volume+" ]; do sleep 1; done; echo kept | dd conv=fsync of="+volume, `records out`)
	f.ranOn(before)

	f.edit("instances.np.hcl", `disk  = "128MiB"`, `disk  = "256MiB"`)
	f.edit("instances.np.hcl", `ram   = "128MiB"`, `ram   = "256MiB"`)
	f.apply()
	f.ticks(all...)
	const memoryBlocks = "$(cat /sys/devices/system/memory/memory*/state | wc -l)" // of 128 MiB each
	f.answer(all, "echo "+memoryBlocks+" $(cat /sys/block/vda/size /data/boots) $(head -c 4 "+volume+")",
		`2 524288 2 kept`)
	f.settled()
}

// answer types a command at the consoles of guests, and waits until each has printed a line that matches.
func (f *fleet) answer(addresses []string, command, pattern string) {
	f.t.Helper()
	for _, address := range addresses {
		p := f.begin("console", address)
		hears(p, `novaplan-guest name=`)
		if _, err := io.WriteString(p.stdin, command+"\r"); err != nil {
			f.t.Fatal(err)
		}
		hears(p, pattern)
		p.stdin.Close()
		p.wait().ok()
	}
}
