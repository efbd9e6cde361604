package capsxml

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/cpuxml"
	"github.com/novaplan/novaplan/spec"
)

// Platform holds a host's capabilities for its best virtualisation type. The zero value stands for a current host that
// lacks nothing.
type Platform struct {
	Domain
	CPU           cpuxml.CPU // the richest that a guest can have
	Features      string     // see spec.CapabilityCPUFeatures
	Libvirt, QEMU int        // versions, as in hypervisor.HostInfo
}

// Describe sets the machine type, CPU and capabilities of info, which must have its versions and System, and returns
// the host's platform. dom is for the best virtualisation type.
func Describe(host Host, dom Domain, info *hypervisor.HostInfo) Platform {
	p := Platform{Domain: dom, CPU: dom.HostModel, Libvirt: info.LibvirtVersion, QEMU: info.HypervisorVersion}
	info.Machine, info.CPUModel = dom.Machine, host.Model
	switch {
	case dom.VirtType != "kvm":
	case host.Arch == "aarch64" || Lacks(dom.CPUModes, "host-model"): // KVM on Arm can't imitate another processor.
		p.CPU = cpuxml.CPU{Mode: cpuxml.Passthrough, Model: host.Model, Vendor: host.Vendor}
		info.CPU = p.CPU.String()
	case p.CPU.Model != "":
		info.CPU, info.CPUModel = p.CPU.String(), p.CPU.Model
		host.Vendor = cmp.Or(host.Vendor, p.CPU.Vendor)
	}
	info.Capabilities = map[string]string{
		"arch":                   host.Arch,
		"hypervisor_type":        info.HypervisorType,
		"hypervisor_version":     strconv.Itoa(info.HypervisorVersion),
		"cpu_vendor":             host.Vendor,
		"cpu_model":              info.CPUModel,
		"machine_types":          host.machineTypes(),
		"unsupported_properties": strings.Join(p.unsupportedProperties(), ","),
	}
	if host.Layout.Threads != "" {
		info.Capabilities[spec.CapabilityCPUThreads] = host.Layout.Threads
	}
	if len(dom.Graphics) > 0 {
		info.Capabilities["spice"] = strconv.FormatBool(slices.Contains(dom.Graphics, "spice"))
	}
	if mayDropMacvtap(info) {
		info.Capabilities["drops_macvtap"] = "true"
	}
	if !info.CanCommit() {
		info.Capabilities[hypervisor.CapabilityLiveCommit] = "false"
	}
	return p
}

// mayDropMacvtap reports whether a guest may lose its macvtap when libvirt rewrites its AppArmor profile, which then
// lacks the device. On Debian 13 the guest is known to go on using the descriptor that it has.
func mayDropMacvtap(info *hypervisor.HostInfo) bool {
	isDebian13 := info.System.Family == hypervisor.FamilyDebian && info.LibvirtVersion >= 11_003_000
	return info.System.Security == hypervisor.SecurityAppArmor && info.LibvirtVersion < 12_003_000 && !isDebian13
}

// unsupportedProperties returns the image properties, as name=value, whose hardware the host is known to lack.
func (p Platform) unsupportedProperties() []string {
	var entries []string
	check := func(property string, offered []string, values ...string) {
		for _, value := range values {
			if Lacks(offered, value) {
				entries = append(entries, property+"="+value)
			}
		}
	}
	switch {
	case Lacks(p.Firmware, "efi"):
		entries = append(entries, "hw_firmware_type=uefi")
	case p.Arch == "x86_64" && Lacks(p.SecureLoader, "yes"):
		entries = append(entries, "os_secure_boot=required")
	}
	check("hw_video_model", p.Video, "vga", "virtio", "qxl", "cirrus", "vmvga", "bochs")
	check("hw_disk_bus", p.DiskBuses, "scsi", "sata", "usb") // IDE depends on the machine type, not on the host.
	// libvirt lists neither network cards nor SCSI controllers. These are the ones that Red Hat's build leaves out.
	if strings.Contains(p.Machine, "-rhel") {
		check("hw_vif_model", []string{}, "ne2k_pci", "pcnet", "vmxnet3", "usb-net")
		check("hw_scsi_model", []string{}, "lsilogic", "lsisas1068", "lsisas1078", "vmpvscsi")
	}
	if !p.NumbersSlots() {
		entries = append(entries, "nic.slot")
	}
	if p.QEMU < 8_000_000 {
		entries = append(entries, "hw_vif_model=igb")
	}
	if !slices.Contains(p.TPMBackends, "emulator") { // It lacks swtpm, or is too old to say.
		return append(entries, "hw_tpm_version=1.2", "hw_tpm_version=2.0")
	}
	check("hw_tpm_version", p.TPMVersions, "1.2", "2.0")
	check("hw_tpm_model", p.TPMModels, "tpm-tis", "tpm-crb")
	return entries
}

// SlotsNeed names what NumbersSlots looks for. That libvirt brought <qemu:override>, and that QEMU the switch for
// hot-plugging through ACPI.
const SlotsNeed = "libvirt 8.2 and QEMU 6.1"

// NumbersSlots reports whether the host can give a NIC's slot a number, as far as its versions are known.
func (p Platform) NumbersSlots() bool {
	return !p.IsLibvirtBefore(8_002_000) && (p.QEMU == 0 || p.QEMU >= 6_001_000)
}

// IsLibvirtBefore reports whether the host's libvirt is known to be older than a version.
func (p Platform) IsLibvirtBefore(version int) bool { return p.Libvirt > 0 && p.Libvirt < version }

// CompareCPU returns what the host lacks for a guest's CPU, if that can be decided without comparing features.
func (p Platform) CompareCPU(cpu cpuxml.CPU) (lacks string, decided bool) {
	differ := func(a, b string) bool { return a != "" && b != "" && a != b }
	switch {
	case cpu.String() == p.CPU.String():
		return "", true
	case differ(cpu.Vendor, p.CPU.Vendor):
		return "a processor by " + cpu.Vendor + ", it has one by " + p.CPU.Vendor, true
	case cpu.Mode == cpuxml.Passthrough && differ(cpu.Model, p.CPU.Model):
		return "the processor " + cpu.Model + ", it has " + p.CPU.Model, true
	case cpu.Mode == cpuxml.Passthrough:
		return "", true
	case p.Arch == "x86_64" && Lacks(p.CPUModels, cpu.Model):
		return "a libvirt and QEMU that know the model " + cpu.Model, true
	}
	return "", false
}
