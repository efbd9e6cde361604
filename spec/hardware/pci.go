package hardware

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
)

var addressPattern = lazy.Regexp(`^(\*:|[0-9a-f]{4,8}:)?((?:\*|[0-9a-f]{2}):(?:\*|[01][0-9a-f])\.[*0-7])$`)

// ParseAddress returns the canonical form of a DeviceSpec's address. Without a domain it means domain 0, as for lspci.
func ParseAddress(text string) (string, error) {
	m := addressPattern().FindStringSubmatch(strings.ToLower(text))
	if m == nil {
		return "", errors.New(`want a PCI address such as "0000:3b:00.0", in which any part may be *`)
	}
	return cmp.Or(m[1], "0000:") + m[2], nil
}

// Lists reports whether a device_spec matches a device. As in Nova, the full address of a physical function also
// matches its virtual functions.
func (c Config) Lists(d Device) bool {
	return slices.ContainsFunc(c.DeviceSpecs, func(s DeviceSpec) bool {
		here, _ := path.Match(cmp.Or(s.Address, "*"), d.Address)
		return s != DeviceSpec{} && (here || s.Address == d.Parent) &&
			matches(s.Vendor, d.Vendor) && matches(s.Product, d.Product)
	})
}

func matches[T ~string](wanted, is T) bool { return wanted == "" || wanted == is }

func (r PCIRequest) accepts(d Device) bool {
	return slices.ContainsFunc(r.Kinds, func(k PCIKind) bool {
		return matches(k.Vendor, d.Vendor) && matches(k.Product, d.Product) &&
			(k.Type == d.Type || k.Type == "" && d.Type != TypePF)
	})
}

// overlaps reports whether two devices are the same, or one is a virtual function of the other.
func (d Device) overlaps(other Device) bool {
	return d.Address == other.Address || d.Parent == other.Address || d.Address == other.Parent
}

// excludes reports whether two devices can't belong to different guests. VFIO gives an IOMMU group to one process.
func (d Device) excludes(other Device) bool {
	return d.overlaps(other) || d.IOMMUGroup == other.IOMMUGroup && d.IOMMUGroup != Unknown
}

// current returns a device as the host reports it now, since a reboot may renumber IOMMU groups. o may be nil.
func (o *Offer) current(d Device) Device {
	if o != nil {
		if i := slices.IndexFunc(o.topology.Devices, func(e Device) bool { return e.Address == d.Address }); i >= 0 {
			return o.topology.Devices[i]
		}
	}
	return d
}

// heldDevices returns the devices of the taken assignments and of foreign domains. o may be nil.
func (o *Offer) heldDevices(taken []*Assignment) (held []Device) {
	if o != nil {
		held = filter(o.topology.Devices, func(d Device) bool { return d.Foreign })
	}
	for _, a := range taken {
		for i := 0; a != nil && i < len(a.Devices); i++ {
			held = append(held, o.current(a.Devices[i]))
		}
	}
	return held
}

// devicesBeside returns the devices that one more guest can take.
func (o *Offer) devicesBeside(taken []*Assignment) []Device {
	held := o.heldDevices(taken)
	return filter(o.devices, func(d Device) bool {
		return d.IOMMUGroup != Unknown && !slices.ContainsFunc(held, d.excludes)
	})
}

// FreeDevices returns how many PCI devices the taken assignments leave for other guests.
func FreeDevices(o *Offer, taken []*Assignment) int {
	if o == nil {
		return 0
	}
	return len(o.devicesBeside(taken))
}

// chooseDevices serves the requests in their order. It keeps the functions of a card together, and otherwise takes the
// devices nearest to the cells.
func (f *fitter) chooseDevices(cells []*Cell) (chosen []Device, reason string) {
	usable := func(r PCIRequest) []Device {
		return filter(f.devices, func(d Device) bool {
			return r.accepts(d) && f.offer.distance(d, cells, r.Policy) != tooFar
		})
	}
	for i, r := range f.needs.PCI {
		var later []Device
		for _, other := range f.needs.PCI[i+1:] {
			later = append(later, usable(other)...)
		}
		candidates, rank := usable(r), map[string]int{}
		for _, d := range candidates {
			apart := slices.Index([]bool{
				slices.ContainsFunc(chosen, d.sharesCard), slices.ContainsFunc(later, d.sharesCard), true,
			}, true)
			rank[d.Address] = apart*tooFar + f.offer.distance(d, cells, r.Policy)
		}
		slices.SortStableFunc(candidates, func(a, b Device) int { return rank[a.Address] - rank[b.Address] })
		found := 0
		for _, d := range candidates {
			if found < r.Count && !slices.ContainsFunc(chosen, d.overlaps) {
				chosen, found = append(chosen, d), found+1
			}
		}
		if found < r.Count {
			return nil, f.offer.explainDevices(r, found, cells)
		}
	}
	return chosen, ""
}

// sharesCard reports whether two devices are different functions of one card, such as its graphics and its sound. An
// IOMMU group doesn't tell, because it may hold several cards, or only one function.
func (d Device) sharesCard(other Device) bool {
	slot, _, _ := strings.Cut(d.Address, ".")
	return d.Product != other.Product && d.Type != TypeVF && other.Type != TypeVF &&
		strings.HasPrefix(other.Address, slot+".")
}

const tooFar = 3

// distance ranks a device for a guest in the cells, from 0 to tooFar. Every device is near a guest without cells.
func (o *Offer) distance(d Device, cells []*Cell, policy NUMAPolicy) int {
	switch {
	case len(cells) == 0 || slices.ContainsFunc(cells, func(c *Cell) bool { return c.ID == d.Cell }):
		return 0
	case policy == NUMASocket:
		for _, home := range o.cells {
			if home.ID == d.Cell && home.Socket != Unknown &&
				slices.ContainsFunc(cells, func(c *Cell) bool { return c.Socket == home.Socket }) {
				return 1
			}
		}
	case policy != NUMARequired && d.Cell == Unknown:
		return 1
	case policy == NUMAPreferred:
		return 2
	}
	return tooFar
}

func (o *Offer) explainDevices(r PCIRequest, found int, cells []*Cell) string {
	otherType := slices.IndexFunc(o.devices, func(d Device) bool {
		return slices.ContainsFunc(r.Kinds, func(k PCIKind) bool { return k.Vendor == d.Vendor && k.Product == d.Product })
	})
	switch listed := filter(o.devices, r.accepts); {
	case len(listed) == 0 && otherType >= 0:
		return fmt.Sprintf("PCI device %s has the ids of alias %q, but another type: write device_type = %q in the "+
			"pci_alias", o.devices[otherType].Address, r.Alias, o.devices[otherType].Type)
	case len(cells) > 0:
		return fmt.Sprintf("the NUMA cells with room are near %d free PCI devices of alias %q, needs %d "+
			"(hw:pci_numa_affinity_policy = %q)", found, r.Alias, r.Count, cmp.Or(r.Policy, NUMALegacy))
	case len(listed) == 0:
		return fmt.Sprintf("no device_spec of the host matches a PCI device of alias %q", r.Alias)
	case listed[0].IOMMUGroup == Unknown:
		return fmt.Sprintf("PCI device %s is in no IOMMU group: enable the IOMMU in the host's firmware and kernel",
			listed[0].Address)
	default:
		return fmt.Sprintf("%d of %d PCI devices of alias %q are free, needs %d", found, len(listed), r.Alias, r.Count)
	}
}
