//go:build lab

package kvm

import (
	"fmt"
	"os"
	"os/exec"
)

const segmentGuest = `
network "segment" {
  physical_network = "trunk"
  segmentation_id  = 100
  vlan_filtering   = true
  cidr             = "10.99.100.0/24"
}
image "linux" { source = %q }
flavor "linux" {
  vcpus = 1
  ram   = "128MiB"
  disk  = "64MiB"
}
instance "segment" {
  flavor           = flavor.linux
  image            = image.linux
  host             = host.kvm["kvm2"]
  shutdown_timeout = "1s"
  nic {
    network  = network.segment
    fixed_ip = "10.99.100.100"
  }
}
`

// isolatedSegment has a guest on a network like those of projects. kvm1 reaches it through that network's VLAN, but
// not with the same address from another VLAN of the trunk, or without a tag.
func isolatedSegment(f fleet) {
	for _, host := range hosts {
		f.joinVLAN(host)
		f.on(host, "bridge vlan add dev eth0 vid 101; bridge vlan add dev br0 vid 101 self")
	}
	f.write("segment.np.hcl", fmt.Sprintf(segmentGuest, f.output(exec.Command(f.repo+"/examples/lab/lab", "guest"))))
	f.apply()
	f.awaitBoot(f.instances()["instance.segment"])
	f.want(f.on("kvm1", `ip link add v101 up link br0 type vlan id 101; ip addr flush dev v100
		for dev in v100 v101 br0 v100; do
			ip addr add 10.99.100.11/24 dev $dev
			ping -c 1 -w 60 10.99.100.100 >/dev/null && echo -n "$dev reaches, " || echo -n "$dev doesn't, "
			ip addr del 10.99.100.11/24 dev $dev
		done`), "v100 reaches, v101 doesn't, br0 doesn't, v100 reaches")
	f.must(os.Remove(f.path("segment.np.hcl")))
	f.apply()
}
