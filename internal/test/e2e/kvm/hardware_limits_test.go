//go:build lab

package kvm

import (
	"fmt"
	"strings"
)

const limitedGuest = `
network "limited" { bridge = "br0" }
flavor "limited" {
  vcpus       = 1
  ram         = "128MiB"
  disk        = "64MiB"
  extra_specs = { "trait:HW_CPU_X86_SSE2" = "required", "trait:HW_CPU_X86_XOP" = "forbidden", %s }
}
instance "limited" {
  flavor           = flavor.limited
  image            = image.debian
  shutdown_timeout = "1s"
  %s
}
`

// hardwareLimits reads a flavor's limits back from the host's cgroups and traffic control: as the guest started, on a
// hot-plugged NIC, after a change while it runs, and after their removal. Its traits need the host's CPU features.
func hardwareLimits(f fleet) {
	const nic = "nic { network = network.limited }"
	limits := func(n int) string {
		return fmt.Sprintf(`"quota:cpu_shares" = %[1]d0, "quota:cpu_period" = 50000, "quota:cpu_quota" = %[1]d0000, `+
			`"quota:vif_inbound_average" = %[1]d000, "quota:vif_outbound_average" = %[1]d00`, n)
	}
	pool := ""
	if strings.Contains(f.read(f.path("fleet.np.hcl")), `pool "local"`) {
		pool = "pool = pool.local\n"
	}
	enforced := func(specs, nics string) string {
		f.write("limited.np.hcl", fmt.Sprintf(limitedGuest, specs, pool+nics))
		f.apply()
		in := f.instances()["instance.limited"]
		return f.on(in.HostName, `pid=$(cat /run/libvirt/qemu/`+in.Domain+`.pid)
			cd "/sys/fs/cgroup$(cut -d: -f3 /proc/$pid/cgroup)/.."
			echo "weight $(cat ../cpu.weight), quota $(cat vcpu0/cpu.max)"
			for tap in $(virsh domiflist `+in.UUID+` | grep -o 'vnet[0-9]*'); do
				tc class show dev $tap; tc filter show dev $tap parent ffff:
			done`)
	}
	f.want(enforced(limits(2), ""), "weight 20, quota 20000 50000")
	f.want(enforced(limits(2), nic), "rate 16Mbit", "rate 1600Kbit")
	f.want(enforced(limits(3), nic), "weight 30, quota 30000 50000", "rate 24Mbit", "rate 2400Kbit")
	if left := enforced("", nic); !strings.Contains(left, "quota max 100000") || strings.Contains(left, "rate") {
		f.Errorf("limits are left: %s", left)
	}
	f.write("limited.np.hcl", "")
	f.apply()
}
