package foreign

import (
	"cmp"
	"encoding/xml"
	"fmt"
	"path"
	"slices"
	"strings"
)

// attachment is a drive of the chosen configuration that holds a disk.
type attachment struct {
	disk       int // the index in Disks
	controller string
	rank       []int64
}

// Attached returns the appliance as its hypervisor would deploy it, with one disk for each drive of the chosen
// configuration. The boot disk is first, and the others follow by controller and address.
func (a *Appliance) Attached() *Appliance {
	deployed := *a
	deployed.Disks, deployed.drives = slices.Clone(a.Disks), nil
	for i := range deployed.Disks {
		deployed.Disks[i].Number = i + 1
	}
	if a.drives != nil {
		all := deployed.Disks
		deployed.Disks = nil
		for _, drive := range a.drives {
			d := all[drive.disk]
			d.Controller = drive.controller
			deployed.Disks = append(deployed.Disks, d)
		}
	}
	return &deployed
}

// isHardDisk reports whether an item is the drive of a hard disk. The numbers are CIM's resource types.
func isHardDisk(item *node) bool {
	return slices.Contains([]string{"17", "19", "31"}, item.value("ResourceType"))
}

func isNVDIMM(item *node) bool {
	return strings.Contains(strings.ToLower(item.value("ResourceSubType")), "nvdimm")
}

// diskIn returns the index of the disk that an item holds, or -1. The standard has ovf:/disk/ID and ovf:/file/ID.
// VirtualBox writes /disk/ID, and oVirt ovf:disk/ID or GROUP/ID.
func (a *Appliance) diskIn(item *node) int {
	resource, keys := item.value("HostResource"), []string{"diskId", "fileRef"}
	if strings.HasSuffix(path.Dir(resource), "file") {
		keys = keys[1:]
	}
	for _, key := range keys {
		has := func(d Disk) bool {
			return d.entry.attr(key) != "" && path.Base(d.entry.attr(key)) == path.Base(resource)
		}
		if i := slices.IndexFunc(a.Disks, has); i >= 0 {
			return i
		}
	}
	return -1
}

// addUndeclaredDisks adds the disks that drives name by their file, without an entry in the DiskSection.
func (a *Appliance) addUndeclaredDisks(root *node, files map[string]*node) error {
	for _, item := range root.all("Item", "StorageItem") {
		id := path.Base(item.value("HostResource"))
		if !isHardDisk(item) || files[id] == nil || a.diskIn(item) >= 0 ||
			slices.Contains(a.Media, files[id].attr("href")) {
			continue
		}
		if len(a.Disks) == maxDisks {
			return fmt.Errorf("the OVF has more than the limit of %d disks", maxDisks)
		}
		entry := &node{attrs: []xml.Attr{{Name: xml.Name{Local: "fileRef"}, Value: id}}}
		d, err := readDisk(entry, files)
		if err != nil {
			return err
		}
		d.ID, d.entry = id, entry
		at := len(a.Disks)
		if at > 0 && a.Disks[0].Name == "" { // All others are blank.
			at = 0
		}
		a.Disks = slices.Insert(a.Disks, at, d)
	}
	return nil
}

// readDrives finds the disks in the drives among the chosen items of a hardware section, and names what is left out.
// It returns the other items.
func (a *Appliance) readDrives(root, section *node, chosen []*node) (others []*node) {
	isUsed := map[int]bool{}
	for _, item := range section.all("Item", "StorageItem") {
		isUsed[a.diskIn(item)] = true
	}
	if delete(isUsed, -1); len(isUsed) == 0 { // Some products and people only list the disks.
		return chosen
	}
	hw := readHardware(root, chosen)
	for _, d := range a.Disks {
		hw.placeBus(hw.driveOf(d.entry))
	}
	a.drives = []attachment{}
	for _, item := range chosen {
		n := a.diskIn(item)
		switch {
		case n < 0 && isHardDisk(item) && item.value("HostResource") != "":
			a.drop(nameOf(item) + ", whose disk isn't in the OVF")
		case n < 0 || slices.Contains(mediaDrives, item.value("ResourceType")):
			others = append(others, item)
		case isNVDIMM(item) || isNVDIMM(hw.parentOf(item)):
			a.leaveDisk(n, "is the content of an NVDIMM")
		default:
			if slices.ContainsFunc(a.drives, func(other attachment) bool { return other.disk == n }) {
				a.notef("Several drives use the disk %.80q, and each gets a copy of its own.", a.Disks[n].label())
			}
			entry := a.Disks[n].entry
			a.drives = append(a.drives, attachment{n, hw.controllerOf(entry, item), hw.rank(entry, item)})
			a.readDriveSettings(item)
		}
	}
	slices.SortStableFunc(a.drives, func(x, y attachment) int { return slices.Compare(x.rank, y.rank) })
	if at := slices.IndexFunc(a.drives, func(d attachment) bool { return a.Disks[d.disk].Name != "" }); at > 0 {
		boot := a.drives[at] // A blank disk can't boot.
		a.drives = slices.Insert(slices.Delete(a.drives, at, at+1), 0, boot)
	}
	for n := range a.Disks {
		if !isUsed[n] {
			a.leaveDisk(n, "is in no drive")
		}
	}
	return others
}

func (a *Appliance) readDriveSettings(item *node) {
	if strings.EqualFold(config(item, "backing.sharing"), "sharingMultiWriter") {
		a.notef(lostSharing, nameOf(item))
	}
	if number(item.value("Limit")) > 0 {
		a.drop(lostDiskLimits)
	}
}

// leaveDisk says why the guest doesn't get a disk.
func (a *Appliance) leaveDisk(n int, why string) {
	advice := ""
	if a.Disks[n].Name != "" {
		advice = fmt.Sprintf(" To keep its data, add a volume with the same source and disk = %d.", n+1)
	}
	a.notef("The disk %.80q %s, and is dropped.%s", a.Disks[n].label(), why, advice)
}

func (d *Disk) label() string { return cmp.Or(d.Name, d.ID) }
