package domainxml

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// driveAlias, followed by the slot, marks a drive of Definition.Drives. libvirt keeps aliases that begin with "ua-".
const driveAlias = "ua-np-cdrom"

// driveBus returns the bus of the drives. One that a PC boots from holds an installer, and those have drivers for the
// machine's own bus, but not always for virtio.
func driveBus(def hypervisor.Definition) string {
	if !slices.Contains(def.Boot, hypervisor.BootCDROM) || !isX86(def.Arch) {
		return cdromBus(def)
	}
	return imageProperties(def.Properties).getOr("hw_cdrom_bus", builtInBus(def))
}

// driveElements returns the elements of the drives, under names that the disks leave free.
func driveElements(def hypervisor.Definition, disks []disk) ([]disk, error) {
	bus := driveBus(def)
	var free []string
	for letter := 'a'; letter <= 'z' && len(def.Drives) > 0; letter++ {
		name := busPrefix(bus) + string(letter)
		if !slices.ContainsFunc(disks, func(d disk) bool { return d.Target.Dev == name }) {
			free = append(free, name)
		}
	}
	var drives []disk
	for _, d := range def.Drives {
		if d.Slot < 0 || d.Slot >= len(free) {
			return nil, fmt.Errorf("no device name is left for drive %d", d.Slot)
		}
		if err := checkText(d.Path); err != nil {
			return nil, err
		}
		kind, source := sourceOf(d.Path)
		drives = append(drives, disk{
			Type: kind, Device: "cdrom", Driver: diskDriver{Name: "qemu", Type: "raw"}, Source: source,
			Target: diskTarget{Dev: free[d.Slot], Bus: bus}, ReadOnly: &empty{},
			Alias: &alias{driveAlias + strconv.Itoa(d.Slot)},
		})
	}
	return drives, nil
}

// addDrives adds the drives and gives the devices their boot order. A rescued guest boots only its rescue disk.
func (d *devices) addDrives(def hypervisor.Definition) error {
	drives, err := driveElements(def, d.Disks)
	if err != nil {
		return err
	}
	if root := bootDiskIndex(def.Disks); len(def.Boot) > 0 &&
		(root < 0 || def.Disks[root].Role != hypervisor.DiskRescue) {
		slots := map[hypervisor.BootDevice][]**bootOrder{}
		if root >= 0 {
			d.Disks[root].Boot, slots[hypervisor.BootDisk] = nil, []**bootOrder{&d.Disks[root].Boot}
		}
		for i := range drives {
			slots[hypervisor.BootCDROM] = append(slots[hypervisor.BootCDROM], &drives[i].Boot)
		}
		for i := range d.Interfaces {
			slots[hypervisor.BootNetwork] = append(slots[hypervisor.BootNetwork], &d.Interfaces[i].Boot)
		}
		order := 0
		for _, kind := range def.Boot {
			for _, slot := range slots[kind] {
				order++
				*slot = &bootOrder{Order: order}
			}
		}
	}
	d.Disks = append(d.Disks, drives...)
	return nil
}

// driveSlot returns the slot of the drive that has an alias, or false if that is not a drive's.
func driveSlot(alias string) (int, bool) {
	number, isDrive := strings.CutPrefix(alias, driveAlias)
	slot, err := strconv.Atoi(number)
	return slot, isDrive && err == nil
}

func drivePath(slot int) string {
	return fmt.Sprintf("%s[alias/@name='%s%d']", xmlpatch.DiskPath, driveAlias, slot)
}

// WithMedium returns a running domain's element for a drive, with the given medium. The rest of the element is kept,
// because libvirt refuses other changes. If the domain has no such drive, the error wraps hypervisor.ErrNotFound.
func WithMedium(text string, drive hypervisor.Drive) (string, error) {
	element, err := xmlpatch.Select(text, drivePath(drive.Slot))
	if errors.Is(err, xmlpatch.ErrNoMatch) {
		return "", fmt.Errorf("%w: it has no such drive", hypervisor.ErrNotFound)
	}
	if err != nil {
		return "", err
	}
	for _, gone := range []string{"/disk/source", "/disk/backingStore", "/disk/target/@tray"} {
		if without, err := xmlpatch.Apply(element, xmlpatch.Edit{Remove: gone}); err == nil {
			element = without
		}
	}
	kind, source := SourceXML(drive.Path)
	element, err = xmlpatch.Apply(element, xmlpatch.Edit{Set: "/disk/@type", Value: kind})
	if err != nil || drive.Path == "" {
		return element, err
	}
	if element, err = xmlpatch.Apply(element, xmlpatch.Edit{Set: "/disk/driver/@type", Value: "raw"}); err != nil {
		return "", err
	}
	return xmlpatch.Apply(element, xmlpatch.Edit{Add: "/disk", XML: source})
}

// RenameMedia returns a domain's XML with other paths for the media in its drives. The running and the persistent
// definition may have different ones, so a medium that the domain lacks is no error.
func RenameMedia(text string, renames []hypervisor.DiskRename) (string, error) {
	if len(renames) == 0 {
		return text, nil
	}
	root, err := parseDomain(text)
	if err != nil {
		return "", err
	}
	var edits []xmlpatch.Splice
	for file, disks := range disksByFile(root) {
		i := slices.IndexFunc(renames, func(r hypervisor.DiskRename) bool { return r.From == file })
		for _, disk := range disks {
			if _, isDrive := driveSlot(disk.Child("alias").Attr("name")); isDrive && i >= 0 {
				edits = append(edits, pointAt(disk, renames[i].To)...)
			}
		}
	}
	return root.Document(edits...), nil
}
