package foreign

import (
	"cmp"
	"fmt"
	"math"
	"path"
	"slices"
	"strings"
)

// hardware is an OVF's description of a machine's drives and firmware.
type hardware struct {
	drives           map[string]*node // by the ID of their disk or medium
	items            map[string]*node // by InstanceID
	bootItems        []string         // InstanceIDs, from VMware's BootOrderSection
	bootPlaces       []string         // such as "scsi0:1", from VMware's bios.hddOrder
	buses            []string         // the kinds of controllers, in the order of their first disk
	uefi, secureBoot bool
}

// last is the rank of items without a position, which sort last.
const last = math.MaxInt64

func readHardware(root *node, items []*node) *hardware {
	hw := &hardware{drives: map[string]*node{}, items: map[string]*node{}}
	for _, item := range items {
		hw.items[item.value("InstanceID", "InstanceId")] = item
		if resource := item.value("HostResource"); resource != "" {
			hw.drives[path.Base(resource)] = item
		}
	}
	for _, n := range root.all("BootOrderSection") {
		hw.bootItems = append(hw.bootItems, n.attr("instanceId"))
	}
	for _, n := range root.all("Config", "ExtraConfig") {
		switch value := strings.ToLower(n.attr("value")); strings.ToLower(n.attr("key")) {
		case "firmware":
			hw.uefi = value == "efi"
		case "bootoptions.efisecurebootenabled", "uefi.secureboot.enabled":
			hw.secureBoot = value == "true"
		case "bios.hddorder":
			hw.bootPlaces = strings.Split(strings.ReplaceAll(value, " ", ""), ",")
		}
	}
	hw.secureBoot = hw.secureBoot && hw.uefi // VMware keeps the setting when the firmware is changed.
	for _, n := range root.all("Firmware") { // VirtualBox
		hw.uefi = hw.uefi || strings.HasPrefix(strings.ToUpper(n.attr("type")), "EFI")
	}
	for _, n := range root.all("BiosType") { // oVirt
		kind := strings.TrimSpace(string(n.text))
		hw.uefi, hw.secureBoot = kind == "2" || kind == "3", kind == "3"
	}
	return hw
}

// driveOf returns the item that holds a disk. That is empty if there is none.
func (hw *hardware) driveOf(disk *node) *node {
	return cmp.Or(hw.drives[disk.attr("diskId")], hw.drives[path.Base(disk.attr("fileRef"))], &node{})
}

// mediaDrives are CIM's resource types of floppy, CD and DVD drives.
var mediaDrives = []string{"14", "15", "16"}

func (hw *hardware) isMedium(disk *node) bool {
	return slices.Contains(mediaDrives, hw.driveOf(disk).value("ResourceType"))
}

// parentOf returns the controller of a drive. That is empty if there is none.
func (hw *hardware) parentOf(drive *node) *node {
	if parent := drive.value("Parent"); parent != "" && hw.items[parent] != nil {
		return hw.items[parent]
	}
	return &node{}
}

// placeBus returns the place of a drive's kind of controller, among those that it was asked about.
func (hw *hardware) placeBus(drive *node) int64 {
	if len(drive.children) == 0 {
		return last
	}
	kind := busOf(hw.parentOf(drive))
	if !slices.Contains(hw.buses, kind) {
		hw.buses = append(hw.buses, kind)
	}
	return placeIn(hw.buses, kind)
}

// rank returns the key by which disks are in the order that the firmware tries them. A stated order comes first. Else
// it is by controller and address, and the kind of controller that has the first disk of the list comes first.
func (hw *hardware) rank(disk, drive *node) []int64 {
	controller := hw.parentOf(drive)
	kind, bus := busOf(controller), hw.placeBus(drive)
	address, unit := number(controller.value("Address")), number(drive.value("AddressOnParent"))
	return []int64{
		placeIn(hw.bootItems, drive.value("InstanceID", "InstanceId")),
		placeIn(hw.bootPlaces, fmt.Sprintf("%s%d:%d", kind, address, unit)),
		cmp.Or(number(drive.value("BootOrder")), last), // oVirt's, like the next; 0 is no place
		lastIf(disk.attr("boot") != "true"),
		bus, address, number(controller.value("InstanceID", "InstanceId")), unit,
	}
}

// controllerOf returns the kind of a disk's controller, or "".
func (hw *hardware) controllerOf(disk, drive *node) string {
	if name := strings.ToLower(disk.attr("disk-interface")); name != "" { // oVirt
		return controllerKind(name, name)
	}
	if controller := hw.parentOf(drive); len(controller.children) > 0 {
		return controllerKind(busOf(controller), controller.value("ResourceSubType"))
	}
	return ""
}

// busOf returns VMware's name for the kind of a controller.
func busOf(controller *node) string {
	switch subtype := strings.ToLower(controller.value("ResourceSubType")); {
	case controller.value("ResourceType") == "5":
		return "ide"
	case controller.value("ResourceType") == "6":
		return "scsi"
	case strings.Contains(subtype, "nvme"):
		return "nvme"
	}
	return "sata"
}

func placeIn(order []string, name string) int64 {
	if i := slices.Index(order, name); i >= 0 && name != "" {
		return int64(i)
	}
	return last
}

func lastIf(condition bool) int64 {
	if condition {
		return last
	}
	return 0
}
