package domainxml

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// The layout of a guest with Definition.NewHardware. libvirt gives NICs and the host's devices the first free ports or
// slots. The rescue disk follows these, and then comes one socket for each name from vda on.
const (
	frontPorts = 8
	// diskNames covers the root, ephemeral and swap disks, the volumes, and a config drive.
	diskNames = 3 + spec.MaxVolumes + 1

	bridgeSlot = 0x16 // on the older PC, whose own bus is too short
	rescueSlot = 0x17

	rescueKey = "disk/" + string(hypervisor.DiskRescue)
	serialKey = "virtio-serial"
)

// onBoard has the slots of the devices that are never hot-plugged, and so need no port.
var onBoard = map[string]int{
	"scsi/virtio-scsi": 0x10, "usb/qemu-xhci": 0x11, serialKey: 0x12, "memballoon/virtio": 0x13, "rng/virtio": 0x14,
	"watchdog/i6300esb": 0x15, busKey + plainBridge: bridgeSlot,
}

// Place returns a domain's XML with addresses for the devices that state none. Those in def.PCI keep theirs, and a new
// disk goes where it takes no other's name. libvirt places the rest.
func Place(text string, def hypervisor.Definition) (string, error) {
	if def.NewHardware && len(def.Patch) > 0 {
		text = dropRepeatedControllers(renamePatchedDisks(text))
	}
	text = wireSCSI(text, def)
	b, err := readBoard(text)
	if err != nil {
		return "", err
	}
	known := maps.Clone(def.PCI)
	if known[hypervisor.BoardKey] != b.kind {
		known = nil
	}
	isLaidOut := def.NewHardware && b.kind != "other"
	if !isLaidOut && known == nil && !slices.ContainsFunc(def.NICs, hasSlot) || !b.root.Has("devices") {
		return text, nil
	}
	if !isLaidOut && slices.ContainsFunc(b.devices, func(d pciDevice) bool { return d.key == rescueKey }) {
		maps.DeleteFunc(known, func(key, _ string) bool { return strings.HasPrefix(key, "disk/") }) // It must come first.
	}
	if !isLaidOut && !def.Stamp.Adopted {
		b.forgetDisksBeforeFirst(known)
	}
	if !def.Stamp.Adopted {
		if b, err = readBoard(b.withControllers(known, isLaidOut)); err != nil {
			return "", err
		}
	}
	b.forgetUnnumberable(known, def.NICs)
	p := placer{board: b}
	p.keep(known)
	if err := p.numberSlots(def.NICs); err != nil {
		return "", err
	}
	if isLaidOut {
		p.layOut()
	} else if !def.Stamp.Adopted {
		p.appendDisks(sparePorts(def))
	}
	return b.root.Document(append(p.edits, b.root.Child("devices").Append(p.newPorts))...), nil
}

// dropRepeatedControllers returns a domain's XML without our controllers that a patch adds again, as it had to for an
// older guest. libvirt refuses an index that comes twice.
func dropRepeatedControllers(text string) string {
	root, err := parseDomain(text)
	if err != nil {
		return text
	}
	var edits []xmlpatch.Splice
	seen := map[[3]string]*xmlpatch.Element{}
	for _, e := range root.Child("devices").All("controller") {
		key := [3]string{e.Attr("type"), e.Attr("index"), e.Attr("model")}
		if ours := seen[key]; ours != nil && e.Attr("index") != "" {
			edits = append(edits, ours.Replace(""))
		}
		seen[key] = e
	}
	return root.Document(edits...)
}

// forgetDisksBeforeFirst deletes the addresses from which a disk would take the name vda at the next boot. Earlier
// versions hot-plugged a volume into any free socket, such as that of a former NIC, and sorted the disks at each start.
func (b *board) forgetDisksBeforeFirst(known hypervisor.PCIAddresses) {
	first := slices.IndexFunc(b.devices, func(d pciDevice) bool { return d.Child("target").Attr("dev") == "vda" })
	if first < 0 {
		return
	}
	limit := known[b.devices[first].key]
	maps.DeleteFunc(known, func(key, address string) bool {
		return strings.HasPrefix(key, "disk/") && (limit == "" || address < limit) // All have the same length.
	})
}

func controllerXML(index int, model string) string {
	return fmt.Sprintf(`<controller type="pci" index="%d" model="%s"/>`, index, model)
}

// withControllers returns the XML with the controllers that libvirt once added by itself, and those of the layout.
func (b *board) withControllers(known hypervisor.PCIAddresses, isLaidOut bool) string {
	bridges, last, added := map[int]string{}, 0, ""
	if isLaidOut && b.kind == "pci" {
		bridges[1] = plainBridge
	}
	for key, text := range known {
		if address, ok := parseBusAddress(text); ok {
			last = max(last, address.bus)
		}
		_, number, _ := strings.Cut(text, " ")
		model, _, _ := strings.Cut(strings.TrimPrefix(key, busKey), "#")
		isBridge := model == plainBridge || model == expressToPCI || model == "dmi-to-pci-bridge"
		if index, err := strconv.ParseUint(number, 10, 8); err == nil && isBridge {
			bridges[int(index)] = model
		}
	}
	var edits []xmlpatch.Splice
	for index := 1; index < 256; index++ {
		switch model := bridges[index]; {
		case model != "" && b.ports[index] != nil:
			edits = append(edits, b.ports[index].Replace(controllerXML(index, model)))
		case b.buses[index] != "":
		case model != "":
			added += controllerXML(index, model)
		case b.kind == "pcie" && index <= last:
			added += controllerXML(index, rootPort)
		}
	}
	devices := b.root.Child("devices")
	isSerial := func(e *xmlpatch.Element) bool { return e.Attr("type") == serialKey }
	if (isLaidOut || known[serialKey] != "") && !slices.ContainsFunc(devices.All("controller"), isSerial) {
		added += `<controller type="virtio-serial" index="0"/>`
	}
	return b.root.Document(append(edits, devices.Append(added))...)
}

// placer collects the edits that give a board's devices their addresses.
type placer struct {
	*board
	edits    []xmlpatch.Splice
	newPorts string
}

// unplaced returns the devices that have no address of any kind.
func (p *placer) unplaced() []pciDevice {
	return slices.DeleteFunc(slices.Clone(p.devices), func(d pciDevice) bool {
		_, isPlaced := p.at[d.key]
		return isPlaced || d.Has("address")
	})
}

// put gives a device the first of the addresses that is free, if any.
func (p *placer) put(d pciDevice, addresses ...busAddress) {
	if free := p.free(addresses); len(free) > 0 {
		p.at[d.key], p.used[free[0]] = free[0], true
		p.edits = append(p.edits, d.Append(free[0].xml()))
	}
}

// keep gives devices their known addresses, unless a patch has taken the address or its bus away.
func (p *placer) keep(known hypervisor.PCIAddresses) {
	for _, d := range p.unplaced() {
		address, ok := parseBusAddress(known[d.key])
		model := p.buses[address.bus]
		if ok && (address.bus == 0 || model != "" && (model != rootPort || address.slot == 0)) {
			p.put(d, address)
		}
	}
}

// layOut places the devices of a guest with Definition.NewHardware.
func (p *placer) layOut() {
	for _, d := range p.unplaced() {
		slot, ok := onBoard[d.key]
		switch {
		case ok:
			p.put(d, busAddress{slot: slot})
		case d.key == rescueKey:
			p.put(d, p.socketsForName(-1)...)
		case d.Is("disk"):
			p.put(d, p.socketsForName(spec.DiskIndex(d.Child("target").Attr("dev")))...)
		}
	}
}

// socketsForName returns the layout's sockets for the disk whose name has an index, or -1 for the rescue disk. The best
// comes first. The later ones still keep the disks in the order of their names, and the gaps are the last resort.
func (b *board) socketsForName(index int) []busAddress {
	all, rescue := b.sockets(), busAddress{slot: rescueSlot}
	if b.kind == "pcie" {
		rescue = busAddress{bus: frontPorts + 1}
	}
	start := slices.Index(all, rescue)
	if start < 0 {
		return nil
	}
	own := min(start+1+index, len(all))
	return slices.Concat(all[own:], all[min(start+2, own):own])
}

// appendDisks places the new disks of an older guest, and leaves it spare ports for more.
func (p *placer) appendDisks(spare int) {
	if len(p.diskSockets()) == len(p.sockets()) {
		return // No first disk has an address, so libvirt's order is right.
	}
	disks := slices.DeleteFunc(p.unplaced(), func(d pciDevice) bool { return !d.Is("disk") })
	for index := 1; p.kind == "pcie" && index < 256 && len(p.free(p.diskSockets())) < len(disks)+spare; index++ {
		if p.buses[index] == "" {
			p.buses[index] = rootPort
			p.newPorts += controllerXML(index, rootPort)
		}
	}
	for _, d := range disks {
		p.put(d, p.diskSockets()...)
	}
}

// PlaceDisk returns the element of DiskXML with an address that a running domain has free. It returns
// hypervisor.ErrNoSlot if there is none.
func PlaceDisk(live, element string, d hypervisor.Disk) (string, error) {
	b, err := readBoard(live)
	if err != nil || b.kind == "other" {
		return element, err
	}
	sockets := b.diskSockets()
	if d.LaidOut {
		sockets = append(b.socketsForName(d.Slot), sockets...)
	}
	if free := b.free(sockets); len(free) > 0 {
		return withAddress(element, free[0])
	}
	return "", hypervisor.ErrNoSlot
}

// PlaceNIC returns the element of NICXML with the NIC's known address, if a running domain has that free. A NIC with a
// slot other than 0 goes into the port of that number, or else the error is hypervisor.ErrNoSlot.
func PlaceNIC(live, element string, slot int, known hypervisor.PCIAddresses) (string, error) {
	b, err := readBoard(live)
	if err != nil {
		return "", err
	}
	if slot != 0 {
		socket, err := b.numberedSocket(slot)
		if err != nil {
			return "", err
		}
		return withAddress(element, socket)
	}
	nic, err := xmlpatch.Parse(element)
	if err != nil {
		return "", err
	}
	address, ok := parseBusAddress(known[deviceKey(nic)])
	if !ok || b.used[address] || b.buses[address.bus] != expressToPCI && !slices.Contains(b.sockets(), address) {
		return element, nil
	}
	return withAddress(element, address)
}

func withAddress(element string, address busAddress) (string, error) {
	e, err := xmlpatch.Parse(element)
	if err != nil {
		return "", err
	}
	return e.XML(e.Append(address.xml())), nil
}
