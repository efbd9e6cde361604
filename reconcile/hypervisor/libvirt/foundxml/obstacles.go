package foundxml

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/cpuxml"
)

// obstacles collects the reasons why a domain lacks abilities.
type obstacles []hypervisor.Obstacle

func (o *obstacles) add(why, cure string, prevents ...hypervisor.Ability) {
	for _, ability := range prevents {
		if one := (hypervisor.Obstacle{Prevents: ability, Why: why, Cure: cure}); !slices.Contains(*o, one) {
			*o = append(*o, one)
		}
	}
}

func findObstacles(root element) []hypervisor.Obstacle {
	var o obstacles
	for _, device := range root.child("devices").Children {
		if device.XMLName.Local == "disk" && !isEmptyDrive(device) {
			o.checkDisk(device)
		}
	}
	o = append(o, findTies(root).obstacles...)
	if kernel := root.child("os", "kernel").text(); kernel != "" {
		o.add("it boots the kernel "+kernel+" of its host", "install a boot loader on its disk", hypervisor.CanMove)
	}
	o.checkTPM(root.child("devices", "tpm", "backend"))
	o.checkCPU(root)
	if root.has("launchSecurity") {
		o.add("its memory is encrypted", "", hypervisor.CanMoveLive)
	}
	return o
}

// BlockDevice returns the obstacles that come with a disk on a block device.
func BlockDevice(disk hypervisor.FoundDisk) []hypervisor.Obstacle {
	var o obstacles
	why := disk.Target + " is the block device " + disk.Path
	if disk.CDROM {
		o.add(why, "eject it with `virsh change-media`", hypervisor.CanMove)
	} else {
		o.add(why, "copy it into a file with `virsh blockcopy`", hypervisor.CanMove, hypervisor.CanSnapshot)
	}
	return o
}

func (o *obstacles) checkDisk(e element) {
	target, source := e.child("target").attr("dev"), e.child("source")
	switch kind := e.attr("type"); kind {
	case "file", "volume":
		if format := diskFormat(e); format != "raw" && format != "qcow2" {
			o.add(target+" has the format "+format, "convert it to qcow2 with `qemu-img convert`",
				hypervisor.CanMove, hypervisor.CanSnapshot)
		}
	case "block":
		disk := hypervisor.FoundDisk{Target: target, Path: sourcePath(e), CDROM: isRemovable(e)}
		*o = append(*o, BlockDevice(disk)...)
	case "network":
		if !isRemovable(e) {
			o.add(target+" is served by "+source.attr("protocol"), "take snapshots on that storage",
				hypervisor.CanSnapshot)
		}
	default:
		o.add(target+" is a disk of type "+kind+" that only its host has", "copy it into a file",
			hypervisor.CanMove, hypervisor.CanSnapshot)
	}
	if e.has("shareable") && !e.has("readonly") {
		o.add(target+" is shareable with other guests", "remove <shareable/> with `virsh edit` if no other uses it",
			hypervisor.CanMove, hypervisor.CanSnapshot)
	}
	if e.has("encryption") || source.has("encryption") {
		o.add(target+" is encrypted with a secret of its host", "encrypt inside the guest instead",
			hypervisor.CanMove, hypervisor.CanSnapshot)
	}
	if source.has("dataStore") { // A restore would put a file without one under that element.
		o.add("its definition names a data file of "+target, "merge the two with `qemu-img convert`",
			hypervisor.CanSnapshot)
	}
	if e.has("transient") {
		o.add(target+" discards its changes at power-off", "remove <transient/> with `virsh edit`",
			hypervisor.CanMoveLive)
	}
}

// hostsOwn names what a device takes from its host that no other host can be relied on to have, or returns "".
func hostsOwn(device element) string {
	kind, source := device.attr("type"), device.child("source")
	switch device.XMLName.Local {
	case "hostdev":
		return describeHostDevice(kind, source)
	case "filesystem":
		return "the folder " + cmp.Or(source.attr("dir"), source.attr("socket"), source.attr("file"),
			source.attr("name"))
	case "interface":
		if slices.Contains([]string{"hostdev", "vdpa", "vhostuser"}, kind) {
			return "a network device (" + kind + ")"
		}
	case "serial", "parallel", "console", "channel":
		if kind == "dev" {
			return "the port " + source.attr("path")
		}
	case "input":
		if kind == "evdev" || kind == "passthrough" {
			return "the input device " + cmp.Or(source.attr("dev"), source.attr("evdev"))
		}
	case "memory":
		if source.has("path") {
			return "the persistent memory " + source.child("path").text()
		}
	case "shmem":
		return "the shared memory " + device.attr("name")
	}
	return ""
}

func describeHostDevice(kind string, source element) string {
	at := source.child("address")
	switch {
	case kind == "pci":
		return fmt.Sprintf("the PCI device %s:%s.%s", digits(at.attr("bus")), digits(at.attr("slot")),
			digits(at.attr("function")))
	case kind == "usb" && source.has("vendor"):
		return fmt.Sprintf("the USB device %s:%s", digits(source.child("vendor").attr("id")),
			digits(source.child("product").attr("id")))
	}
	return "a device (" + kind + ")"
}

// digits drops the prefix of a hexadecimal number, as lspci and lsusb do.
func digits(hex string) string { return hex[min(2, len(hex)):] }

func (o *obstacles) checkTPM(backend element) {
	switch kind := backend.attr("type"); {
	case kind == "":
	case kind != "emulator":
		o.add("it uses a TPM of its host", "give it an emulated one", hypervisor.CanMove)
	case backend.has("encryption"):
		o.add("its TPM is encrypted with a secret of its host", "", hypervisor.CanMove)
	default:
		o.add("the state of its TPM travels only in a live migration", "move it while it runs", hypervisor.CanMoveCold)
	}
}

func (o *obstacles) checkCPU(root element) {
	cpu := root.child("cpu")
	if cpu.attr("migratable") == "off" {
		o.add("its CPU is marked as not migratable", "set migratable='on' with `virsh edit`, then stop and start it",
			hypervisor.CanMoveLive)
	}
	if cpu.has("numa", "cell") {
		o.add("its memory and vCPUs are divided into NUMA cells", "remove <numa> with `virsh edit`",
			hypervisor.CanSetRAM, hypervisor.CanSetCPUs)
	}
	if cpu.has("topology") {
		o.add("its vCPUs have a fixed topology", "remove <topology> with `virsh edit`", hypervisor.CanSetCPUs)
	}
	if root.has("vcpus", "vcpu") {
		o.add("its vCPUs are listed one by one", "remove <vcpus> with `virsh edit`", hypervisor.CanSetCPUs)
	}
	hasFrequency := slices.ContainsFunc(root.child("clock").all("timer"), func(timer element) bool {
		return timer.attr("name") == "tsc" && timer.attr("frequency") != ""
	})
	for _, f := range cpu.all("feature") {
		if f.attr("name") == cpuxml.InvariantTSC && f.attr("policy") == "require" && !hasFrequency {
			o.add("its CPU has the feature invtsc", "remove that with `virsh edit`, then stop and start it",
				hypervisor.CanMoveLive)
		}
	}
}
