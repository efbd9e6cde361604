package domainxml

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// disksPerController is the number of names, from sda on, that libvirt gives to each SCSI controller.
const disksPerController = 7

// addSCSIControllers adds a controller of the guest's model for the disks and drives that the first has no place for,
// because volumes with a bus have taken its names. libvirt would choose another model.
func (d *devices) addSCSIControllers(def hypervisor.Definition) {
	if !slices.ContainsFunc(def.Disks, func(one hypervisor.Disk) bool { return one.Bus != "" }) {
		return
	}
	last := 0
	for _, one := range d.Disks {
		if one.Target.Bus == "scsi" {
			last = max(last, spec.DiskIndex(one.Target.Dev)/disksPerController)
		}
	}
	for index := 1; index <= last; index++ {
		d.Controllers = append(d.Controllers, controller{
			Type: "scsi", Index: fmt.Sprint(index),
			Model: imageProperties(def.Properties).getOr("hw_scsi_model", "virtio-scsi"),
		})
	}
}

// wireSCSI returns a domain's XML in which the disks and drives on SCSI have what the model of their controller needs.
// It comes after the patch, and leaves what that has set. An older guest knows its disks as they are, so in that one
// only the volumes with a bus are wired.
func wireSCSI(text string, def hypervisor.Definition) string {
	model := imageProperties(def.Properties).getOr("hw_scsi_model", "")
	if def.Stamp.Adopted || !slices.Contains([]string{"vmpvscsi", "lsisas1068", "lsisas1078"}, model) {
		return text
	}
	root, err := parseDomain(text)
	if err != nil {
		return text
	}
	var edits []xmlpatch.Splice
	for _, disk := range root.Child("devices").All("disk") {
		name := disk.Child("target").Attr("dev")
		index := spec.DiskIndex(name)
		isVolume := func(d hypervisor.Disk) bool { return d.Bus == "scsi" && d.Slot == index }
		if disk.Child("target").Attr("bus") != "scsi" || IsPatched(disk.Child("alias").Attr("name")) ||
			!def.SCSITargets && !slices.ContainsFunc(def.Disks, isVolume) {
			continue
		}
		var added strings.Builder
		// The WWN is the disk's SAS address, and Linux ignores a disk without one.
		if model == "lsisas1068" && !disk.Has("wwn") {
			added.WriteString("<wwn>" + wwnOf(cmp.Or(disk.Child("serial").Text(), name)) + "</wwn>")
		}
		// libvirt would make the disks units of one target, but these controllers take one disk for each target.
		if !disk.Has("address") {
			fmt.Fprintf(&added, `<address type="drive" controller="%d" bus="0" target="%d" unit="0"/>`,
				index/disksPerController, index%disksPerController)
		}
		edits = append(edits, disk.Append(added.String()))
	}
	return root.Document(edits...)
}

// wwnOf returns the World Wide Name of a disk. Like the serial number, it is the same in a restored copy of the guest,
// whose LVM may know its disks by it.
func wwnOf(serial string) string {
	sum := sha256.Sum256([]byte(serial))
	return fmt.Sprintf("5%x", sum[:8])[:16]
}
