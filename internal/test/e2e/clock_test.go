//go:build lab

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// timed declares one instance that is backed up as often as possible and one whose resizes can be reverted.
const timed = `
instance "copied" {
  flavor = flavor.tiny
  image  = image.linux
  pool   = pool.local
  nic { network = network.lan }
  backup {
    interval = "1m"
    keep     = 1
  }
}

flavor "sized" {
  vcpus = 1
  ram   = "128MiB"
  disk  = "128MiB"
}

instance "sized" {
  flavor = flavor.sized
  image  = image.linux
  pool   = pool.shared
  nic { network = network.lan }
  resize { confirm = "manual" }
}
`

// TestServerKeepsTime: a server takes backups on schedule, rotates out the oldest, and reverts a resize that isn't
// confirmed in time. An earlier resize needs another host and is confirmed.
func TestServerKeepsTime(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	const copied, sized = "instance.copied", "instance.sized"
	f := newCounterFleet(t, 2, timed)
	const capacity = "  capacity { ram = each.key == \"1\" ? \"300MiB\" : \"1GiB\" }\n  ram_allocation_ratio = 1\n"
	f.edit("hosts.np.hcl", `  mode            = contains`, capacity+"  mode = contains")
	f.drain("2")
	k := serve(f, "")
	f.apply()
	f.drain()
	f.apply()
	before := f.ticks(copied, sized)

	f.edit("instances.np.hcl", `  ram   = "128MiB"`, `  ram   = "256MiB"`)
	f.run("plan").says("->  instance.sized", "kvm1 -> kvm2", "!~  instance.sized", "ram 128 -> 256 MiB")
	f.apply()
	if host := f.instance(sized).HostName; host != "kvm2" {
		t.Errorf("it needs the room of kvm2 and is on %s", host)
	}
	f.runsWithMemory(sized, 256)
	f.run("status").says("confirm")
	f.run("confirm", sized).ok()
	f.settled()

	f.edit("instances.np.hcl", `{ confirm = "manual" }`,
		"{\n    confirm   = \"manual\"\n    window    = \"45s\"\n    on_expiry = \"revert\"\n  }")
	f.edit("instances.np.hcl", `  ram   = "256MiB"`, `  ram   = "128MiB"`)
	serial := f.serial(sized)
	f.apply()
	f.hears(serial, `data: boots=`)
	f.runsWithMemory(sized, 128)
	f.hears(serial, `data: boots=`)
	k.until("the revert has ended", func() bool {
		s, err := k.api.Status(t.Context(), wire.StatusRequest{})
		return err == nil && len(s.Pending) == 0
	})
	f.runsWithMemory(sized, 256)
	f.run("plan").says("its resize to sized was reverted")

	k.until("there is a second backup, and the first one is in the trash", func() bool {
		s, err := k.api.Status(t.Context(), wire.StatusRequest{})
		return err == nil && len(s.Snapshots) == 1 && slices.ContainsFunc(s.Trash, func(old wire.Trash) bool {
			// Backup names contain their time, so they sort by age.
			return strings.HasPrefix(old.Instance, "snapshot.copied-backup-") && old.Instance < s.Snapshots[0].Address
		})
	})
	f.ranOn(map[string]labtest.Tick{copied: before[copied]})
}

// runsWithMemory waits until a guest counts, and asks its QEMU how much memory it has.
func (f *fleet) runsWithMemory(address string, mib int) {
	f.t.Helper()
	f.ticks(address)
	in := f.instance(address)
	got := f.lab.Virsh(in.HostName, "qemu-monitor-command", in.Domain, `{"execute":"query-memory-size-summary"}`)
	if !strings.Contains(got, fmt.Sprintf(`"base-memory":%d`, mib<<20)) {
		f.t.Errorf("%s has %s, want %d MiB", address, got, mib)
	}
}
