package domainxml

import (
	"encoding/xml"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/capsxml"
)

// This file holds what libvirt has no element for, and passes to QEMU unread.

const qemuNamespace = "http://libvirt.org/schemas/domain/qemu/1.0"

// The values of the arguments that novaplan passes. A UUID follows the first.
const (
	smbiosValue        = "type=1,uuid="
	nativeHotplugValue = "ICH9-LPC.acpi-pci-hotplug-with-bridge-support=off"
)

func hasSlot(nic hypervisor.NIC) bool { return nic.Slot != 0 }

// commandLineElement returns QEMU's further arguments, or nil. libvirt joins them with any that a patch adds.
func commandLineElement(def hypervisor.Definition) *rawXML {
	var args []string
	if def.SMBIOSUUID != "" {
		// libvirt refuses a <sysinfo> with another UUID than the domain's, and a guest with the recent <hwuuid> couldn't
		// move to an older host. These arguments come after libvirt's own -uuid, and QEMU takes the last.
		args = append(args, "-smbios", smbiosValue+def.SMBIOSUUID)
	}
	if slices.ContainsFunc(def.NICs, hasSlot) {
		// Linux reads a port's slot number only if it hot-plugs through the port itself, and not through ACPI.
		args = append(args, "-global", nativeHotplugValue)
	}
	if len(args) == 0 {
		return nil
	}
	element := &rawXML{Attrs: []xml.Attr{{Name: xml.Name{Local: "xmlns:qemu"}, Value: qemuNamespace}}}
	for _, arg := range args {
		element.Inner += `<qemu:arg value="` + escape(arg) + `"/>`
	}
	return element
}

// isOurCommandLine reports whether commandLineElement has written all of an element, given the record of the stamp.
func isOurCommandLine(element *xmlpatch.Element, record string) bool {
	isForeign := func(arg *xmlpatch.Element) bool {
		value := arg.Attr("value")
		if id, ok := strings.CutPrefix(value, smbiosValue); ok {
			return !strings.Contains(record, `"smbios_uuid":"`+id+`"`)
		}
		return value != "-smbios" && value != "-global" &&
			(value != nativeHotplugValue || !nicSlot().MatchString(record))
	}
	return !slices.ContainsFunc(element.All("*:arg"), isForeign) && !element.Has("*:env")
}

// nicSlot matches the slot of a NIC in a record. Volumes and drives have slots too, but no MAC address.
var nicSlot = lazy.Regexp(`"mac":[^{}]*"slot":`)

// checkSlots refuses numbered slots where the guest wouldn't see them.
func checkSlots(def hypervisor.Definition, host capsxml.Platform) error {
	switch {
	case !slices.ContainsFunc(def.NICs, hasSlot):
	case !strings.Contains(def.Machine, "q35"):
		return fmt.Errorf("only q35 has numbered slots, and its machine is %q: remove slot from its nic blocks",
			def.Machine)
	case !host.NumbersSlots():
		return fmt.Errorf("numbered slots need %s: upgrade the host, or remove slot from its nic blocks",
			capsxml.SlotsNeed)
	}
	return nil
}

// portAlias is the name that libvirt gives the PCI controller with an index.
func portAlias(index int) string { return fmt.Sprint("pci.", index) }

// numberedPorts returns the slot numbers that a domain's root ports have been given, by the ports' aliases.
func numberedPorts(root *xmlpatch.Element) map[string]string {
	numbers := map[string]string{}
	for _, override := range root.All("*:override") {
		for _, device := range override.All("*:device") {
			for _, property := range device.Child("*:frontend").All("*:property") {
				if property.Attr("name") == "slot" {
					numbers[device.Attr("alias")] = property.Attr("value")
				}
			}
		}
	}
	return numbers
}

func nicKey(nic hypervisor.NIC) string { return hypervisor.NICKey + strings.ToLower(nic.MAC) }

// forgetUnnumberable deletes the known addresses of NICs that need a root port for their slot, and had none. libvirt
// puts cards such as e1000 and vmxnet3 behind a bridge.
func (b *board) forgetUnnumberable(known hypervisor.PCIAddresses, nics []hypervisor.NIC) {
	for _, nic := range nics {
		if address, ok := parseBusAddress(known[nicKey(nic)]); ok && hasSlot(nic) && b.ports[address.bus] == nil {
			delete(known, nicKey(nic))
		}
	}
}

// numberSlots puts each NIC that has a slot into a root port, and gives the port that number.
func (p *placer) numberSlots(nics []hypervisor.NIC) error {
	numbered, devices := numberedPorts(p.root), ""
	for _, nic := range nics {
		if !hasSlot(nic) {
			continue
		}
		for _, d := range p.unplaced() {
			if d.key == nicKey(nic) {
				p.put(d, p.sockets()...)
			}
		}
		port := p.at[nicKey(nic)].bus
		if p.buses[port] != rootPort {
			return fmt.Errorf("nic %s needs a PCI Express root port for slot %d, and has none: remove slot, or the "+
				"xml_patch that places it", nic.MAC, nic.Slot)
		}
		if numbered[portAlias(port)] == "" { // A definition that libvirt has printed has the number already.
			devices += fmt.Sprintf(`<qemu:device alias="%s"><qemu:frontend><qemu:property name="slot" type="unsigned" `+
				`value="%d"/></qemu:frontend></qemu:device>`, portAlias(port), nic.Slot)
		}
	}
	if devices != "" {
		p.edits = append(p.edits,
			p.root.Append(`<qemu:override xmlns:qemu="`+qemuNamespace+`">`+devices+"</qemu:override>"))
	}
	return nil
}

// numberedSocket returns the free port of a running domain that has a slot number. A port gets its number when the
// guest starts, so without one the error is hypervisor.ErrNoSlot.
func (b *board) numberedSocket(slot int) (busAddress, error) {
	numbered := numberedPorts(b.root)
	for _, socket := range b.free(b.sockets()) {
		if numbered[portAlias(socket.bus)] == fmt.Sprint(slot) {
			return socket, nil
		}
	}
	return busAddress{}, hypervisor.ErrNoSlot
}
