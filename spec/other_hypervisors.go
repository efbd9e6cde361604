package spec

import "strings"

// otherHypervisors names the products behind libvirt's other drivers, by the first part of their URIs' schemes.
var otherHypervisors = map[string]string{
	"xen": "Xen", "libxl": "Xen", "xenapi": "XenServer", "esx": "VMware ESXi", "vpx": "VMware vCenter",
	"gsx": "VMware Server", "vmwarews": "VMware Workstation", "vmwareplayer": "VMware Player",
	"vmwarefusion": "VMware Fusion", "hyperv": "Hyper-V", "vbox": "VirtualBox", "bhyve": "bhyve",
	"ch": "Cloud Hypervisor", "vz": "Virtuozzo", "parallels": "Virtuozzo",
}

// OtherHypervisor says how the guests get to novaplan if a URI's scheme is that of another hypervisor than QEMU. It
// returns "" for other schemes.
func OtherHypervisor(scheme string) string {
	driver, _, _ := strings.Cut(scheme, "+")
	product := otherHypervisors[driver]
	if product == "" {
		return ""
	}
	return "novaplan runs guests on KVM hosts, and doesn't manage " + product + ". To bring its guests over, export " +
		"each as an OVA and run `novaplan adopt FILE.ova`, or convert it with virt-v2v; see docs/moving-in/importing.md"
}
