package domainxml

import (
	"slices"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// maxDisks is more than the disks of any instance.
const maxDisks = 52

// diskLetters returns the end of the device name of the disk at an index of def.Disks.
func diskLetters(d hypervisor.Disk, index int, def hypervisor.Definition) string {
	hasSlot := func(d hypervisor.Disk) bool { return d.Role == hypervisor.DiskVolume && !d.Boot }
	isTaken := func(slot int) bool {
		return slices.ContainsFunc(def.Disks, func(o hypervisor.Disk) bool { return hasSlot(o) && o.Slot == slot })
	}
	firstFree := func(slot int) int {
		for isTaken(slot) {
			slot++
		}
		return slot
	}
	switch {
	case hasSlot(d):
		index = d.Slot
	case !def.NewHardware && isTaken(index): // A rescue disk has pushed it onto a volume's slot.
		index = firstFree(spec.DiskIndex("vdz"))
	case !def.NewHardware:
	case d.Role == hypervisor.DiskConfig:
		index = firstFree(max(diskNames, len(def.Disks)) - 1)
	case imageProperties(def.Properties).getOr("hw_disk_bus", "virtio") != "virtio": // See yieldNames.
	default: // The guest's own disks fill the names that the volumes leave.
		before := def.Disks[:index]
		index = firstFree(0)
		for _, other := range before {
			if !hasSlot(other) && other.Role != hypervisor.DiskConfig {
				index = firstFree(index + 1)
			}
		}
	}
	return spec.DiskLetters(index)
}

// yieldNames gives the next free name to each of the guest's own disks whose name is that of a volume with a bus. The
// name decides the port, which a volume keeps while a rescue disk or a config drive comes and goes.
func yieldNames(elements []disk, disks []hypervisor.Disk) {
	users := map[string]int{}
	for _, e := range elements {
		users[e.Target.Dev]++
	}
	for i := range elements {
		name := &elements[i].Target.Dev
		if users[*name] < 2 || disks[i].Bus != "" {
			continue
		}
		for users[*name]--; users[*name] > 0; {
			*name = (*name)[:2] + spec.DiskLetters(spec.DiskIndex(*name)+1)
		}
		users[*name]++
	}
}

// hasConfigOnSCSI reports whether the config drive is a disk on virtio-scsi. A guest numbers its virtio disks as it
// finds them, so a drive among those would take the name of the first hot-plugged volume. Windows has no such names,
// and may lack the driver.
func hasConfigOnSCSI(def hypervisor.Definition) bool {
	p := imageProperties(def.Properties)
	return def.NewHardware && !p.isWindows() && p.getOr("hw_disk_bus", "virtio") == "virtio" &&
		p.getOr("hw_scsi_model", "virtio-scsi") == "virtio-scsi" &&
		slices.ContainsFunc(def.Disks, func(d hypervisor.Disk) bool { return d.Role == hypervisor.DiskConfig && !d.CDROM })
}

// renamePatchedDisks returns a domain's XML in which each disk that a patch has added under the name of another has the
// next free one. Patches that were written for older guests use names that a new guest gives to its own devices.
func renamePatchedDisks(text string) string {
	root, err := parseDomain(text)
	if err != nil {
		return text
	}
	disks, users := root.Child("devices").All("disk"), map[string]int{}
	for _, disk := range disks {
		users[disk.Child("target").Attr("dev")]++
	}
	var edits []xmlpatch.Splice
	for _, disk := range disks {
		name := disk.Child("target").Attr("dev")
		index := spec.DiskIndex(name)
		if users[name] < 2 || index < 0 || !IsPatched(disk.Child("alias").Attr("name")) {
			continue
		}
		for users[name]--; users[name] > 0; index++ {
			name = name[:2] + spec.DiskLetters(index+1)
		}
		users[name]++
		edits = append(edits, disk.Child("target").UpdateAttr("dev", name))
	}
	return root.Document(edits...)
}
