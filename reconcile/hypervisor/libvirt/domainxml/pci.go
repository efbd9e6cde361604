package domainxml

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// busAddress is the address of a device in a guest. The bus is the index of a PCI controller.
type busAddress struct{ bus, slot, function int }

const busAddressFormat = "%02x:%02x.%x"

func (a busAddress) String() string { return fmt.Sprintf(busAddressFormat, a.bus, a.slot, a.function) }

func (a busAddress) xml() string {
	return fmt.Sprintf(`<address type="pci" domain="0x0000" bus="0x%02x" slot="0x%02x" function="0x%x"/>`,
		a.bus, a.slot, a.function)
}

func parseBusAddress(text string) (a busAddress, ok bool) {
	_, err := fmt.Sscanf(text, busAddressFormat, &a.bus, &a.slot, &a.function)
	return a, err == nil && a.bus >= 0 && a.slot >= 0 && a.slot <= lastSlot && a.function >= 0 && a.function < 8
}

// busAddressOf returns the address that an element states.
func busAddressOf(device *xmlpatch.Element) (busAddress, bool) {
	e := device.Child("address")
	number := func(name string) int {
		n, _ := strconv.ParseUint(e.Attr(name), 0, 8)
		return int(n)
	}
	return busAddress{number("bus"), number("slot"), number("function")}, e.Attr("type") == "pci" && e.Attr("slot") != ""
}

const (
	lastSlot = 31

	rootPort     = "pcie-root-port"
	plainBridge  = "pci-bridge"
	expressToPCI = "pcie-to-pci-bridge"

	// busKey begins the entry of a bridge, whose address is followed by a space and the index of its own bus.
	busKey = "bus/"
)

// hasExpress reports whether a type of machine has PCI Express, where each hot-plugged device needs a port.
func hasExpress(machine string) bool {
	return strings.Contains(machine, "q35") || strings.HasPrefix(machine, "virt")
}

// pciDevice is an element that is or may be on a PCI bus.
type pciDevice struct {
	*xmlpatch.Element
	key string // its name in hypervisor.PCIAddresses
}

// board is the PCI topology of a domain's XML.
type board struct {
	root    *xmlpatch.Element
	kind    string                    // "pcie", "pci" for the older PC, or "other"
	buses   map[int]string            // the models of the PCI controllers, by index
	closed  map[int]bool              // the controllers with hot-plugging off
	devices []pciDevice               // without the root ports, which libvirt always arranges alike
	at      map[string]busAddress     // by the devices' keys
	ports   map[int]*xmlpatch.Element // by index
	used    map[busAddress]bool
}

func readBoard(text string) (*board, error) {
	root, err := parseDomain(text)
	if err != nil {
		return nil, err
	}
	return boardOf(root), nil
}

func boardOf(root *xmlpatch.Element) *board {
	b := &board{
		root: root, kind: "other", buses: map[int]string{}, closed: map[int]bool{}, at: map[string]busAddress{},
		ports: map[int]*xmlpatch.Element{}, used: map[busAddress]bool{},
	}
	if machine := root.Child("os", "type"); hasExpress(machine.Attr("machine")) {
		b.kind = "pcie"
	} else if isX86(machine.Attr("arch")) {
		b.kind = "pci"
	}
	counts := map[string]int{}
	for _, e := range root.Child("devices").Children() {
		address, isPlaced := busAddressOf(e)
		if isPlaced {
			b.used[address] = true
		}
		if index, err := strconv.Atoi(e.Attr("index")); err == nil && e.Is("controller") && e.Attr("type") == "pci" {
			b.buses[index], b.closed[index] = e.Attr("model"), e.Child("target").Attr("hotplug") == "off"
			if e.Attr("model") == rootPort {
				b.ports[index] = e
				continue
			}
		}
		key := deviceKey(e)
		if key == "" {
			continue
		}
		counts[key]++
		if counts[key] > 1 {
			key += "#" + strconv.Itoa(counts[key])
		}
		b.devices = append(b.devices, pciDevice{e, key})
		if isPlaced {
			b.at[key] = address
		}
	}
	return b
}

// deviceKey returns a name for a device that is the same in each definition of its guest, on any host. It returns "" if
// the device isn't on a PCI bus. Devices of one name are told apart by their order.
func deviceKey(e *xmlpatch.Element) string {
	alias := e.Child("alias").Attr("name")
	switch {
	case e.Is("disk") && e.Child("target").Attr("bus") != "virtio",
		e.Is("interface") && strings.HasPrefix(e.Child("model").Attr("type"), "usb"):
		return ""
	case IsPatched(alias):
		return alias
	case e.Is("disk"):
		return "disk/" + cmp.Or(e.Child("serial").Text(), e.Child("target").Attr("dev"))
	case e.Is("interface"):
		return hypervisor.NICKey + strings.ToLower(e.Child("mac").Attr("address"))
	case e.Is("controller") && e.Attr("type") == "pci":
		return busKey + e.Attr("model")
	case e.Is("controller"):
		return strings.TrimSuffix(e.Attr("type")+"/"+e.Attr("model"), "/")
	case e.Is("video"):
		return "video/" + e.Child("model").Attr("type")
	}
	for _, name := range []string{"memballoon", "rng", "watchdog", "sound", "vsock", "input", "filesystem", "hostdev"} {
		if e.Is(name) {
			return strings.TrimSuffix(name+"/"+cmp.Or(e.Attr("model"), e.Attr("bus"), e.Attr("type")), "/")
		}
	}
	return ""
}

// sockets returns the addresses that take a disk, in the order in which a guest finds and names disks.
func (b *board) sockets() (all []busAddress) {
	for bus := range 256 {
		first, last := 1, lastSlot
		switch model := b.buses[bus]; {
		case b.closed[bus]:
			continue
		case b.kind == "pcie" && (model == rootPort || model == "pcie-switch-downstream-port"):
			first, last = 0, 0
		case b.kind == "pci" && bus == 0:
			first = 3 // The chipset and the video card come before.
		case b.kind != "pci" || model != plainBridge:
			continue
		}
		for slot := first; slot <= last; slot++ {
			all = append(all, busAddress{bus: bus, slot: slot})
		}
	}
	return all
}

// diskSockets returns the sockets behind the guest's first disk. A disk in any other would become its vda.
func (b *board) diskSockets() []busAddress {
	all := b.sockets()
	for _, d := range b.devices {
		if address, ok := b.at[d.key]; ok && d.Is("disk") && d.Child("target").Attr("dev") == "vda" {
			return all[slices.Index(all, address)+1:]
		}
	}
	return all
}

// free returns those of the sockets that are empty.
func (b *board) free(sockets []busAddress) []busAddress {
	return slices.DeleteFunc(slices.Clone(sockets), func(a busAddress) bool { return b.used[a] })
}

// PCI returns the addresses of a domain's devices, and how many volumes it can have without a restart, counting those
// that it has. The latter is nil if it is unknown. A rescued guest reports no addresses, since its disks may have made
// room for the rescue disk.
func (d Dump) PCI() (addresses hypervisor.PCIAddresses, mostVolumes *int) {
	if d.root == nil {
		return nil, nil
	}
	b := boardOf(d.root)
	if b.kind != "other" {
		mostVolumes = new(len(b.free(b.diskSockets())))
		for _, disk := range b.root.Child("devices").All("disk") {
			if isVolumeFile(SourcePath(disk.Child("source"))) {
				*mostVolumes++
			}
		}
	}
	if _, isRescued := b.at[rescueKey]; isRescued {
		return nil, mostVolumes
	}
	addresses = hypervisor.PCIAddresses{hypervisor.BoardKey: b.kind}
	for _, d := range b.devices {
		if address, ok := b.at[d.key]; ok && strings.HasPrefix(d.key, busKey) {
			addresses[d.key] = address.String() + " " + d.Attr("index")
		} else if ok {
			addresses[d.key] = address.String()
		}
	}
	return addresses, mostVolumes
}
