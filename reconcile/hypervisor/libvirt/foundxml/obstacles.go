package foundxml

import (
	"slices"

	"github.com/novaplan/novaplan/internal/xmlpatch"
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

func findObstacles(root *xmlpatch.Element) []hypervisor.Obstacle {
	var o obstacles
	for _, device := range root.Child("devices").Children() {
		if device.Local == "disk" && !isEmptyDrive(device) {
			o.checkDisk(device)
		}
	}
	o = append(o, findTies(root).obstacles...)
	if kernel := root.Child("os", "kernel").Text(); kernel != "" {
		o.add("it boots the kernel "+kernel+" of its host", "install a boot loader on its disk", hypervisor.CanMove)
	}
	o.checkTPM(root.Child("devices", "tpm", "backend"))
	o.checkCPU(root)
	if root.Has("launchSecurity") {
		o.add("its memory is encrypted", "", hypervisor.CanMoveLive)
	}
	return o
}

func (o *obstacles) checkDisk(e *xmlpatch.Element) {
	target, source := e.Child("target").Attr("dev"), e.Child("source")
	switch kind := e.Attr("type"); kind {
	case "file", "volume":
		if format := diskFormat(e); format != "raw" && format != "qcow2" {
			o.add(target+" has the format "+format, "convert it to qcow2 with `qemu-img convert`",
				hypervisor.CanMove, hypervisor.CanCopyDisks)
		}
	case "block": // Package portability judges these, and RBD images.
	case "network":
		if !isRemovable(e) && source.Attr("protocol") != "rbd" {
			*o = append(*o, hypervisor.Obstacle{
				Prevents: hypervisor.CanCopyDisks, NetworkDisk: true,
				Why: target + " is served by " + source.Attr("protocol"), Cure: "take snapshots on that storage",
			})
		}
	default:
		o.add(target+" is a disk of type "+kind+" that only its host has", "copy it into a file",
			hypervisor.CanMove, hypervisor.CanCopyDisks)
	}
	if e.Has("shareable") && !e.Has("readonly") {
		o.add(target+" is shareable with other guests", "remove <shareable/> with `virsh edit` if no other uses it",
			hypervisor.CanMove, hypervisor.CanCopyDisks)
	}
	if e.Has("encryption") || source.Has("encryption") {
		o.add(target+" is encrypted with a secret of its host", "encrypt inside the guest instead",
			hypervisor.CanMove, hypervisor.CanCopyDisks)
	}
	if source.Has("dataStore") { // A restore would put a file without one under that element.
		o.add("its definition names a data file of "+target, "merge the two with `qemu-img convert`",
			hypervisor.CanCopyDisks)
	}
	if source.Has("slices") {
		o.add(target+" is only a slice of its volume", "copy it out with `virsh blockcopy`", hypervisor.CanCopyDisks)
	}
	if e.Has("transient") {
		o.add(target+" discards its changes at power-off", "remove <transient/> with `virsh edit`",
			hypervisor.CanMoveLive)
	}
}

func (o *obstacles) checkTPM(backend *xmlpatch.Element) {
	switch kind := backend.Attr("type"); {
	case kind == "":
	case kind != "emulator":
		o.add("it uses a TPM of its host", "give it an emulated one", hypervisor.CanMove)
	case backend.Has("encryption"): // Only a live migration proves that the destination's secret opens the state.
		o.add("its TPM is encrypted, so its state travels only in a live migration",
			"move it while it runs, to a host that has the secret "+backend.Child("encryption").Attr("secret"),
			hypervisor.CanMoveCold)
	case backend.Has("source"), backend.Attr("version") == "":
		*o = append(*o, hypervisor.TPMStaysBehind())
	}
}

func (o *obstacles) checkCPU(root *xmlpatch.Element) {
	cpu := root.Child("cpu")
	if cpu.Attr("migratable") == "off" {
		o.add("its CPU is marked as not migratable", "set migratable='on' with `virsh edit`, then stop and start it",
			hypervisor.CanMoveLive)
	}
	if cpu.Has("numa", "cell") {
		o.add("its memory and vCPUs are divided into NUMA cells", "remove <numa> with `virsh edit`",
			hypervisor.CanSetRAM, hypervisor.CanSetCPUs)
	}
	if cpu.Has("topology") {
		o.add("its vCPUs have a fixed topology", "remove <topology> with `virsh edit`", hypervisor.CanSetCPUs)
	}
	if root.Has("vcpus", "vcpu") {
		o.add("its vCPUs are listed one by one", "remove <vcpus> with `virsh edit`", hypervisor.CanSetCPUs)
	}
	hasFrequency := slices.ContainsFunc(root.Child("clock").All("timer"), func(timer *xmlpatch.Element) bool {
		return timer.Attr("name") == "tsc" && timer.Attr("frequency") != ""
	})
	for _, f := range cpu.All("feature") {
		if f.Attr("name") == cpuxml.InvariantTSC && f.Attr("policy") == "require" && !hasFrequency {
			o.add("its CPU has the feature invtsc", "remove that with `virsh edit`, then stop and start it",
				hypervisor.CanMoveLive)
		}
	}
}
