//go:build lab

package kvm

import (
	"fmt"
	"testing"

	"github.com/novaplan/novaplan/internal/test/labtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestKVMHardware gives guests huge pages and a PCI device. CPU n of a machine is in its NUMA node n. kvm1 dedicates
// node 0 and kvm2 node 1, so each move has to pin anew.
func TestKVMHardware(t *testing.T) {
	tier.Of(t, tier.Manual)
	runChecks(t, "-hardware", []check{
		{"hardware-guests", startWithHardware}, {"hardware-drain", drainWithHardware}, {"hardware-cold", moveDevice},
		{"hardware-doctor", examineHardware}, {"hardware-limits", hardwareLimits},
		{"hardware-segment", isolatedSegment},
	}, "-board", "numa")
}

const hardwareFleet = `
host "kvm" {
  for_each          = { kvm1 = 0, kvm2 = 1 }
  name              = each.key
  uri               = "qemu+ssh://root@${each.key}.example.org/system"
  mode              = each.key == %q ? "drain" : "active"
  cpu_dedicated_set = "${each.value}"
  cpu_shared_set    = "${1 - each.value}"
  bridge_mappings   = { trunk = "br0" }
  device_spec {
    vendor_id  = "1234"
    product_id = "11e8"
  }
}
scheduler {
  pci_alias "edu" {
    vendor_id  = "1234"
    product_id = "11e8"
  }
}
image "debian" { source = "counter.qcow2" }
`

// setHardwareGuest writes an instance with a flavor of its own.
func (f fleet) setHardwareGuest(name, extraSpecs string) {
	f.write(name+".np.hcl", fmt.Sprintf(`
flavor %[1]q {
  vcpus       = 1
  ram         = "32MiB"
  disk        = "32MiB"
  extra_specs = { %[2]s }
}
instance %[1]q {
  flavor           = flavor.%[1]s
  image            = image.debian
  shutdown_timeout = "1s"
}`, name, extraSpecs))
}

// wantPages checks that the guest counts on the dedicated CPU of the n-th host, and has the pages of that CPU's node.
func (f fleet) wantPages(n int) {
	f.Helper()
	in := f.instances()["instance.pages"]
	f.want(in.HostName, hosts[n])
	f.want(f.on(in.HostName, "cd /proc/$(</run/libvirt/qemu/"+in.Domain+".pid); grep huge numa_maps; "+
		"vcpu=$(grep -l KVM task/*/comm); grep allowed ${vcpu%/*}/status"),
		fmt.Sprintf("N%d=16 kernelpagesize_kB=2048", n), fmt.Sprintf("Cpus_allowed_list:\t%d\n", n))
	f.awaitSerial(in, "boots=1")
}

// wantDevice checks that the guest runs with the device of the n-th host on its bus, and on that host's shared CPU.
func (f fleet) wantDevice(n int) {
	f.Helper()
	in := f.instances()["instance.device"]
	f.want(in.HostName, hosts[n])
	f.want(f.qemuOf(in), "/dev/vfio/", "(enforce)", fmt.Sprintf("Cpus_allowed_list:\t%d\n", 1-n))
	f.awaitSerial(in, "count=")
	f.want(f.on(in.HostName, "virsh qemu-monitor-command --hmp "+in.Domain+" info pci"), "1234:11e8")
}

func startWithHardware(f fleet) {
	for _, host := range hosts {
		f.on(host, "echo 16 | tee /sys/devices/system/node/node?/hugepages/hugepages-2048kB/nr_hugepages")
	}
	f.write("counter.qcow2", f.read(labtest.SlowCounterImage(f.T)))
	f.write("fleet.np.hcl", fmt.Sprintf(hardwareFleet, "kvm2"))
	f.setHardwareGuest("pages", `"hw:cpu_policy" = "dedicated", "hw:mem_page_size" = "large"`)
	f.setHardwareGuest("device", `"pci_passthrough:alias" = "edu:1"`)
	f.apply()
	f.wantPages(0)
	f.wantDevice(0)
}

// drainWithHardware moves the guest with huge pages live, and names the one with the device.
func drainWithHardware(f fleet) {
	f.write("fleet.np.hcl", fmt.Sprintf(hardwareFleet, "kvm1"))
	out, _ := f.command("plan").CombinedOutput()
	f.want(string(out), "instance.device", "PCI device", "migrate -cold", "Nothing on kvm1 will move")
	out, _ = f.command("apply", "-auto-approve", "-allow-partial").CombinedOutput() // The drain is incomplete.
	f.Logf("%s", out)
	f.want(string(out), "1 to migrate (1 live)")
	f.wantPages(1)
}

func moveDevice(f fleet) {
	f.run("migrate", "-cold", "-auto-approve", "instance.device")
	f.wantDevice(1)
	f.on("kvm1", "cd /sys/bus/pci/devices/0000:00:11.0; test ! -e driver; grep 'HugePages_Free: *32' /proc/meminfo")
	f.settled()
}

// examineHardware also grants VLANs, for which only kvm1 is set up.
func examineHardware(f fleet) {
	f.write("grant.np.hcl", `quota "*" { network_vlan_ranges = ["trunk:101:199"] }`)
	f.joinVLAN("kvm1")
	f.want(f.refused("doctor"), "1 dedicated, 1 shared", "32 of 2048 KiB", "0000:00:11.0", "0000:00:12.0",
		"kvm1 vlan_filtering of br0 ok", "kvm2 vlan_filtering of br0 failed off", " 1 failed")
}
