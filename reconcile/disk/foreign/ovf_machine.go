package foreign

import (
	"cmp"
	"math"
	"slices"
	"strings"
)

// readMachine reads the rest of what an OVF says of its machine, after the disks and the firmware.
func (a *Appliance) readMachine(root *node) {
	systems := root.all("VirtualSystem")
	if len(systems) > 1 {
		a.Refusals = append(a.Refusals, "it describes several machines: export them one by one")
	}
	system, section, vbox := first(systems), first(root.all("OperatingSystemSection")), first(root.all("Machine"))
	a.Name = cmp.Or(system.value("Name"), vbox.attr("name"), system.attr("id"))
	a.setSystem(section.attr("osType"), vbox.attr("OSType"), section.value("OSType"), section.value("Description"))
	version := strings.ToLower(first(root.all("System")).value("VirtualSystemType"))
	a.vmware = vbox.name == "" && (strings.HasPrefix(version, "vmx-") || section.attr("osType") != "")

	hardware := first(root.all("VirtualHardwareSection"))
	items := itemsOf(hardware, a.chooseConfiguration(root))
	for _, item := range a.readDrives(root, hardware, items) {
		a.readItem(item)
	}
	settings := vmx{}
	for _, c := range system.all("Config", "ExtraConfig") {
		settings[strings.ToLower(c.attr("key"))] = c.attr("value")
	}
	a.dropSettings(settings)
	a.readBootOrder(system, items)
	version, _, _ = strings.Cut(strings.TrimPrefix(version, "vmx-"), " ")
	a.setVMwareUUID(config(system, "uuid", "uuid.bios"), number(version), config(system, "acpi.smbiosVersion2.7"))
	if len(root.all("BiosType")) > 0 { // oVirt
		a.setUUID(system.attr("id"), false)
	}
	if vbox.name != "" {
		a.readVirtualBox(vbox)
	}
	a.placeCards()
	a.partNetworks()
	a.readProperties(root)
}

// first returns the first of some elements, or an empty one.
func first(nodes []*node) *node {
	if len(nodes) == 0 {
		return &node{}
	}
	return nodes[0]
}

// config returns the value of one of VMware's settings below an element, or "".
func config(n *node, keys ...string) string {
	for _, c := range n.all("Config", "ExtraConfig") {
		if slices.ContainsFunc(keys, func(key string) bool { return strings.EqualFold(c.attr("key"), key) }) {
			return c.attr("value")
		}
	}
	return ""
}

// chooseConfiguration returns the ID of the default among the sizes in which a vendor offers an appliance.
func (a *Appliance) chooseConfiguration(root *node) string {
	offered := first(root.all("DeploymentOptionSection")).all("Configuration")
	chosen := first(offered)
	isDefault := func(n *node) bool { return n.attr("default") == "true" || n.attr("default") == "1" }
	if i := slices.IndexFunc(offered, isDefault); i >= 0 {
		chosen = offered[i]
	}
	if len(offered) > 1 {
		a.notef("It is offered in %d configurations, and gets the default, %.40q.", len(offered), chosen.attr("id"))
	}
	return chosen.attr("id")
}

// itemsOf returns the devices of one configuration. A later item for it overrides elements of the one with its ID.
func itemsOf(hardware *node, configuration string) (items []*node) {
	at := map[[2]string]int{}
	for _, item := range hardware.all("Item", "StorageItem", "EthernetPortItem") {
		in := strings.Fields(item.attr("configuration"))
		if len(in) > 0 && !slices.Contains(in, configuration) || cmp.Or(item.attr("bound"), "normal") != "normal" {
			continue
		}
		id := [2]string{item.value("InstanceID", "InstanceId"), item.value("ResourceType")}
		if i, has := at[id]; has && id[0] != "" && len(in) > 0 && items[i].attr("configuration") == "" {
			items[i] = &node{attrs: item.attrs, children: slices.Concat(item.children, items[i].children)}
		} else {
			at[id], items = len(items), append(items, item)
		}
	}
	return items
}

// readBootOrder notices that a machine tries the network before its disks, as VMware, VirtualBox or oVirt state it.
func (a *Appliance) readBootOrder(system *node, items []*node) {
	places := map[string]int64{"net": last, "disk": last}
	try := func(device string, place int64) {
		device = map[string]string{
			"net": "net", "ethernet": "net", "Network": "net", "10": "net", "disk": "disk", "HardDisk": "disk", "17": "disk",
		}[device]
		if place > 0 {
			places[device] = min(places[device], place)
		}
	}
	for i, n := range system.all("BootOrderSection") {
		try(n.attr("type"), int64(i+1))
	}
	for _, n := range system.all("Order") {
		try(n.attr("device"), number(n.attr("position")))
	}
	for _, item := range items {
		try(item.value("ResourceType"), number(item.value("BootOrder")))
	}
	if places["net"] < places["disk"] {
		a.drop(lostNetworkBoot)
	}
}

func nameOf(item *node) string {
	return cmp.Or(item.value("ElementName"), item.value("Caption"), item.value("Device"),
		item.value("ResourceSubType"), "a device")
}

// readItem reads one device. The numbers are CIM's resource types.
func (a *Appliance) readItem(item *node) {
	subtype, slot := item.value("ResourceSubType"), number(config(item, "slotInfo.pciSlotNumber"))
	name := nameOf(item)
	quantity, kind := number(item.value("VirtualQuantity")), item.value("ResourceType")
	if (kind == "3" || kind == "4") && max(number(item.value("Reservation")), number(item.value("Limit"))) > 0 {
		a.drop(lostReservations)
	}
	switch kind {
	case "3":
		a.CoresPerSocket = number(item.value("CoresPerSocket", "cpu_per_socket"))
		a.VCPUs = cmp.Or(quantity,
			number(item.value("num_of_sockets"))*a.CoresPerSocket*max(1, number(item.value("threads_per_cpu"))))
	case "4":
		a.MemoryMiB = int64(min(math.Ceil(float64(quantity)*memoryUnit(item.value("AllocationUnits"))/(1<<20)), 1<<40))
	case "5", "6", "20":
		if isNVDIMM(item) {
			a.drop(name)
		} else if item.value("Type") == "" { // oVirt has 20 for its video card.
			a.addController(controllerKind(busOf(item), subtype), slot)
		}
	case "10":
		c := Card{
			Model: subtype, Network: item.value("Connection"), Slot: slot,
			Disconnected: item.value("AutomaticAllocation", "Linked") == "false",
		}
		kinds := []string{"Null", "NAT", "Bridged", "Internal", "HostOnly", "Generic", "NATNetwork"} // VirtualBox's
		if c.Network == "" || !a.vmware && slices.Contains(kinds, c.Network) {
			c.link = unknownLink
		}
		a.addCard(c, item.value("Address", "MACAddress"))
	case "17", "31":
		if item.value("HostResource") == "" {
			a.drop(name + ", which has no file")
		}
	case "24", "26": // Every instance has a screen.
	default:
		a.hasUSB, a.pciSlots = a.hasUSB || kind == "23", append(a.pciSlots, slot)
		switch what := strings.ToLower(subtype + item.value("Type")); {
		case strings.Contains(what, "tpm"):
			a.notef(lostTPM)
		case what == "vmware.vmci", kind == "0" && what != "hostdev": // These belong to the hypervisor.
		default:
			a.drop(name)
		}
	}
}

// memoryUnit returns the bytes in a unit, which is a mebibyte unless it is stated.
func memoryUnit(text string) float64 {
	text = strings.ToLower(text)
	if m := unitPattern().FindStringSubmatch(text); m != nil {
		return math.Pow(float64(number(m[1])), float64(number(m[2])))
	}
	named := map[string]float64{"byte": 1, "kilobyte": 1 << 10, "kb": 1 << 10, "gigabyte": 1 << 30, "gb": 1 << 30}
	return cmp.Or(named[strings.TrimSuffix(text, "s")], 1<<20)
}

// readVirtualBox reads VirtualBox's own section, which alone has the MACs and the UUID.
func (a *Appliance) readVirtualBox(machine *node) {
	// Its SMBIOS has version 2.5, in which Linux reads the UUID as big-endian, and Windows as little-endian.
	isLittle := isEnabled(first(machine.all("SmbiosUuidLittleEndian")))
	a.setUUID(cmp.Or(first(machine.all("Hardware")).attr("uuid"), machine.attr("uuid")), isLittle != a.Windows)
	listed := a.Cards
	a.Cards = nil
	for _, adapter := range machine.all("Adapter") {
		if !isEnabled(adapter) {
			continue
		}
		c := Card{Model: cmp.Or(adapter.attr("type"), "Am79C973"), Disconnected: adapter.attr("cable") == "false"}
		if n := len(a.Cards); n < len(listed) {
			c.Network = listed[n].Network
		}
		c.readAttachment(adapter)
		a.addCard(c, adapter.attr("MACAddress"))
	}
	if len(a.Cards) == 0 {
		a.Cards = listed
	}
	if kind := first(machine.all("TrustedPlatformModule")).attr("type"); kind != "" && kind != "None" {
		a.notef(lostTPM)
	}
	if len(machine.all("SharedFolder")) > 0 {
		a.drop("shared folders")
	}
	if slices.ContainsFunc(first(machine.all("UART")).children, isEnabled) {
		a.drop("serial ports")
	}
	if isEnabled(first(machine.all("NestedHWVirt"))) {
		a.drop(lostNesting)
	}
	if kind := first(machine.all("Iommu")).attr("type"); kind != "" && kind != "None" {
		a.drop(lostIOMMU)
	}
	if len(machine.all("BandwidthGroup")) > 0 {
		a.drop("the limits of its disks' and cards' throughput")
	}
}

// readAttachment names the network of VirtualBox's adapter. Each NAT adapter has a network of its own.
func (c *Card) readAttachment(adapter *node) {
	c.Alias, c.link = c.Network, unknownLink
	for _, n := range adapter.children { // The earlier attachments are further down, in DisabledModes.
		if name := n.attr("name"); name != "" {
			c.Network, c.link = name, n.name
		}
	}
}

func isEnabled(n *node) bool { return n.attr("enabled") == "true" }

func (a *Appliance) readProperties(root *node) {
	var keys []string
	values := map[string]string{}
	for _, n := range root.all("Property", "ExtraConfig") {
		key := n.attr("key")
		if _, seen := values[key]; !seen && key != "" && (n.name == "Property" || isGuestInfo(key)) {
			keys, values[key] = append(keys, key), n.attr("value")
		}
	}
	a.setProperties(keys, func(key string) string { return values[key] })
}

// isGuestInfo reports whether a setting of VMware is one for the guest, and not a report of its tools.
func isGuestInfo(key string) bool {
	rest, is := strings.CutPrefix(strings.ToLower(key), "guestinfo.")
	group, _, _ := strings.Cut(rest, ".")
	return is && !slices.Contains([]string{"vmtools", "vmware", "detailed", "appinfo", "driver", "gc"}, group)
}
