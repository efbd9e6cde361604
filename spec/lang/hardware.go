package lang

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// This file describes the CPUs, huge pages and PCI devices that hosts offer, and checks what guests ask of them.

func cpuSetField(name string, at func(*spec.Host) *hardware.CPUSet) field[spec.Host] {
	return newField(name, "string", func(a *arg, h *spec.Host) {
		text, ok := a.text()
		if !ok {
			return
		}
		switch set, err := hardware.ParseCPUSet(text); {
		case err != nil:
			a.invalid("%s.", err)
		case len(set) == 0:
			a.invalid("%q leaves no CPU. Name some, or remove %s.", text, name)
		default:
			*at(h) = set
		}
	})
}

func pciIDField[T any](name string, at func(*T) *string) field[T] {
	return textField(name, at).withDefaultDoc("any").withDoc("four hex digits, as `lspci -nn` shows them").
		withCheck(func(a *arg, dst *T) {
			id := strings.ToLower(*at(dst))
			*at(dst) = id
			if len(id) != 4 || strings.Trim(id, "0123456789abcdef") != "" {
				a.invalid(`%s has four hex digits, such as "10de", this is %q. lspci -nn shows them.`, name, id)
			}
		})
}

var reservedPagesBlock = nestBlock(blockInfo{name: "reserved_huge_pages", doc: "keeps huge pages from guests"},
	newBodyTable("reserved_huge_pages block",
		intField("node", 0, 1023, func(r *hardware.ReservedPages) *int { return &r.Cell }).
			withDefaultDoc("0").withDoc("the NUMA cell"),
		newField("size", "string", setPageSize).mandatory().withDoc(`the size of a page, such as "2MiB" or "1GiB"`),
		intField("count", 1, 1<<30, func(r *hardware.ReservedPages) *int { return &r.Count }).
			mandatory().withDoc("the number of pages"),
	), nil,
	func(h *spec.Host) { h.Hardware.ReservedPages = nil },
	func(_ *arg, h *spec.Host, _ string, r hardware.ReservedPages) {
		h.Hardware.ReservedPages = append(h.Hardware.ReservedPages, r)
	})

func setPageSize(a *arg, r *hardware.ReservedPages) {
	if text, ok := a.text(); ok {
		size, _ := hardware.ParsePageSize(text)
		r.SizeKiB = int64(size)
		if size < 4 || size&(size-1) != 0 {
			a.invalid(`%q is no size of a page. Write one such as "2MiB" or "1GiB".`, text)
		}
	}
}

var deviceSpecBlock = nestBlock(
	blockInfo{name: "device_spec", doc: "lists [PCI devices](../guests/hardware.md) that guests may take"},
	newBodyTable("device_spec block",
		textField("address", func(d *hardware.DeviceSpec) *string { return &d.Address }).
			withDefaultDoc("any").withDoc("such as `0000:3b:00.0`; each part may be `*`").
			withCheck(func(a *arg, d *hardware.DeviceSpec) {
				if address, err := hardware.ParseAddress(d.Address); err != nil {
					a.invalid("%q: %s.", d.Address, err)
				} else {
					d.Address = address
				}
			}),
		pciIDField("vendor_id", func(d *hardware.DeviceSpec) *string { return &d.Vendor }),
		pciIDField("product_id", func(d *hardware.DeviceSpec) *string { return &d.Product }),
	), nil,
	func(h *spec.Host) { h.Hardware.DeviceSpecs = nil },
	func(a *arg, h *spec.Host, _ string, d hardware.DeviceSpec) {
		if d.Vendor == "" && (d.Address == "" || strings.HasSuffix(d.Address, ":*:*.*")) && !a.broken {
			a.fail("Missing argument", "This would offer the host's own disk controllers and network cards to "+
				"guests. Write the address of a device, or its vendor_id and product_id.")
		}
		h.Hardware.DeviceSpecs = append(h.Hardware.DeviceSpecs, d)
	})

var pciAliasBlock = nestBlock(
	blockInfo{name: "pci_alias", labelled: true, labelRequired: true,
		doc: "names a kind of [PCI device](../guests/hardware.md); blocks of one name are alternatives"},
	newBodyTable("pci_alias block",
		pciIDField("vendor_id", func(p *hardware.Alias) *string { return &p.Vendor }),
		pciIDField("product_id", func(p *hardware.Alias) *string { return &p.Product }),
		enumField("device_type", []hardware.DeviceType{hardware.TypePCI, hardware.TypePF, hardware.TypeVF}, nil,
			func(p *hardware.Alias) *hardware.DeviceType { return &p.Type }).
			withDefaultDoc("any but type-PF").withDoc("a plain device, or a physical or virtual function of SR-IOV"),
		enumField("numa_policy", []hardware.NUMAPolicy{
			hardware.NUMARequired, hardware.NUMALegacy, hardware.NUMASocket, hardware.NUMAPreferred,
		}, nil, func(p *hardware.Alias) *hardware.NUMAPolicy { return &p.Policy }).
			withDefaultDoc(`"legacy"`).withDoc("how near to a guest's NUMA cells the device must be"),
	), nil,
	func(s *spec.Scheduler) { s.PCIAliases = nil }, addPCIAlias)

const maxPCIAliases = 256

func addPCIAlias(a *arg, s *spec.Scheduler, label string, alias hardware.Alias) {
	differs := func(other hardware.Alias) bool {
		return other.Name == label && (other.Type != alias.Type ||
			cmp.Or(other.Policy, hardware.NUMALegacy) != cmp.Or(alias.Policy, hardware.NUMALegacy))
	}
	alias.Name = label
	switch {
	case !isSettingName(label):
		a.checkSettingName(label)
	case len(s.PCIAliases) == maxPCIAliases:
		a.fail("Too many blocks", "A scheduler block has at most %d pci_alias blocks.", maxPCIAliases)
	case slices.ContainsFunc(s.PCIAliases, differs):
		a.invalid("The pci_alias blocks named %q are alternatives. Give them the same device_type and numa_policy.",
			label)
	default:
		s.PCIAliases = append(s.PCIAliases, alias)
	}
}

func (c *checker) checkHostHardware(h *spec.Host) {
	dedicated, shared := h.Hardware.DedicatedSet, h.Hardware.SharedSet
	if both := dedicated.Intersect(shared); len(both) > 0 {
		c.fail("cpu_shared_set", "Overlapping CPU sets",
			"The CPUs %s are in cpu_dedicated_set too. Remove them from one of the sets.", both)
	}
	if h.ReservedCPUs > 0 && len(dedicated)+len(shared) > 0 {
		c.fail("reserved_host_cpus", "Conflicting arguments", "The host keeps the CPUs that are in neither "+
			"cpu_dedicated_set nor cpu_shared_set. Leave some out there, and remove reserved_host_cpus.")
	}
	if h.Capacity == nil {
		return
	}
	shape := h.Capacity.Shape
	if huge := 2*spec.MiB(shape.Pages2M) + gibibyte*spec.MiB(shape.Pages1G); huge > cmp.Or(h.Capacity.RAM, huge) {
		c.ev.errorOnce(c.block.def, "Invalid capacity", fmt.Sprintf(
			"Huge pages are a part of ram, so %s of them need more than %s.", formatSize(huge),
			formatSize(h.Capacity.RAM)))
	}
}

// checkHardware checks what each instance's flavor and properties ask for together. An unused flavor only gets a
// warning, because an image may complete it. all is own with the catalog.
func (ev *evaluator) checkHardware(own, all *spec.Spec) {
	if ev.errors > 0 || !asksForHardware(all) {
		return
	}
	index, used := spec.NewIndex(all), map[spec.Address]bool{}
	for n := range own.Instances {
		i := &own.Instances[n]
		f, properties := index.Flavors[i.Flavor], i.Properties
		// Only the planner knows the properties of snapshots and volumes.
		used[i.Flavor] = true
		if f == nil || i.Image.Kind() == "snapshot" || i.BootVolume() != "" {
			continue
		}
		if image := index.Images[i.Image]; image != nil {
			properties = spec.MergeProperties(image.Properties, properties)
		}
		if _, err := f.Needs(properties, ev.aliasesFor(own, f)); err != nil {
			report := ev.errorOnce
			if !f.ShapesGuests() { // The instance may predate these rules. The planner refuses a new one.
				report = ev.warnOnce
			}
			report(ev.attrRange(i.Address, "flavor"), "Invalid request for hardware",
				fmt.Sprintf("%s: %s.", describeFlavor(f.Address), err))
		}
	}
	for n := range own.Flavors {
		f := &own.Flavors[n]
		if ev.tenant != "" && f.ExtraSpecs[hardware.AliasKey] != "" {
			ev.errorOnce(ev.attrRange(f.Address, "extra_specs"), "PCI devices in a tenant's flavor",
				"Only the host stack can give the hosts' devices to guests. Use a flavor that it shares.")
		} else if _, err := f.Needs(nil, own.Scheduler.PCIAliases); err != nil && !used[f.Address] {
			ev.warnOnce(ev.attrRange(f.Address, "extra_specs"), "Invalid request for hardware",
				fmt.Sprintf("%s: %s.", f.Address, err))
		}
	}
}

func asksForHardware(s *spec.Spec) bool {
	for i := range s.Instances {
		if hardware.Asks(nil, s.Instances[i].Properties) {
			return true
		}
	}
	return slices.ContainsFunc(s.Flavors, func(f spec.Flavor) bool { return f.ShapesGuests() }) ||
		slices.ContainsFunc(s.Images, func(i spec.Image) bool { return hardware.Asks(nil, i.Properties) })
}

// aliasesFor returns the fleet's PCI aliases. A tenant doesn't know them, and assumes those that a flavor names.
func (ev *evaluator) aliasesFor(s *spec.Spec, f *spec.Flavor) (aliases []hardware.Alias) {
	if ev.tenant == "" {
		return s.Scheduler.PCIAliases
	}
	requests, _ := hardware.ParseRequests(f.ExtraSpecs[hardware.AliasKey])
	for _, r := range requests {
		aliases = append(aliases, hardware.Alias{Name: r.Alias})
	}
	return aliases
}
