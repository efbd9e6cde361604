//go:build lab

package e2e

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const pinnedGuests = `
flavor "with" {
  for_each    = { pinned = { "hw:cpu_policy" = "dedicated" }, numa = { "hw:numa_nodes" = "1" } }
  vcpus       = 1
  ram         = "64MiB"
  disk        = "32MiB"
  extra_specs = each.value
}
instance "with" {
  for_each = toset(["pinned", "numa"])
  flavor   = flavor.with[each.key]
  image    = image.linux
  pool     = pool.shared
}
`

// TestPinning divides the CPUs of hosts under a running guest, adds a pinned one and one with a NUMA cell, and moves
// all three to a host on which the two sets are swapped.
func TestPinning(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	const plain, pinned, numa = "instance.plain", `instance.with["pinned"]`, `instance.with["numa"]`
	f := newCounterFleet(t, 2, "instance \"plain\" {\nflavor = flavor.tiny\nimage = image.linux\npool = pool.shared\n}")
	wantCPUs := func(dedicated, shared string) {
		t.Helper()
		for _, in := range f.status().Instances {
			want := map[string]string{plain: shared, pinned: dedicated, numa: shared}[in.Address]
			got := f.lab.Exec(in.HostName, "sh", "-c", "cd /proc/$(cat /run/libvirt/qemu/"+in.Domain+".pid); "+
				"grep -h Cpus_allowed_list status $(grep -l ^CPU task/*/comm | sed s/comm/status/) | cut -f2")
			if strings.TrimSpace(got) != want+"\n"+want {
				t.Errorf("QEMU and the vCPU of %s run on %q of %s, want %s", in.Address, got, in.HostName, want)
			}
			next := f.lab.Virsh(in.HostName, "dumpxml", "--inactive", in.Domain)
			if n := strings.Count(next, "cpuset="); n == 0 || n != strings.Count(next, "cpuset='"+want+"'") ||
				strings.Contains(next, "<memnode") == (in.Address == plain) {
				t.Errorf("%s won't start on CPU %s:\n%s", in.Address, want, next)
			}
		}
	}
	f.drain("2")
	f.apply()
	f.edit("hosts.np.hcl", "bridge_mappings", `cpu_dedicated_set = each.key == "1" ? "0" : "1"
		cpu_shared_set = each.key == "1" ? "1" : "0"
		bridge_mappings`)
	f.write("pinned.np.hcl", pinnedGuests)
	f.apply()
	wantCPUs("0", "1")
	before := f.ticks(plain, pinned, numa)
	f.drain("1")
	f.apply().says("3 live")
	wantCPUs("1", "0")
	f.ranOn(before)
	f.settled()
}
