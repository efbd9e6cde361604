package lang

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/spec"
)

// As in Nova, a size without a unit is in MiB for memory and in GiB for disks. The two are easily confused: ram = 32
// with disk = 200 describes a machine with 32 MiB. This file warns of implausible sizes, but only if they have no unit;
// an explicit unit is trusted.

// hugeDisk is the disk size from which a wrong unit is likely: a user who writes 10 GB in MB gets 10,000 GiB.
const hugeDisk = 10_000 << 10

const gibibyte spec.MiB = 1 << 10

// isTinyMemory reports whether ram is implausibly small for a guest with the given disk, where 0 means the image's
// size. Test guests, which are small in both, pass.
func isTinyMemory(ram, disk spec.MiB) bool {
	switch {
	case ram < 16:
		return true
	case ram < 64:
		return disk == 0 || disk >= 4*gibibyte
	}
	return ram < 512 && disk/gibibyte*4 >= ram
}

func (c *checker) checkFlavor(f *spec.Flavor) {
	if f.Address.IsDerived() && !isTrueToName(f, c.ev.tenant) {
		c.fail("name", reservedName, "%s", describeReservedName(f))
	}
	c.warnKibibytes("ram", f.RAM)
	c.warnKibibytes("max_ram", f.MaxRAM)
	c.warnKibibytes("swap", f.Swap)
	tiny := isTinyMemory(f.RAM, f.Disk+f.Ephemeral)
	if tiny {
		c.warnSize("ram", f.RAM, 1)
	}
	if f.MaxRAM > 0 && isTinyMemory(f.MaxRAM, f.Disk+f.Ephemeral) {
		c.warnSize("max_ram", f.MaxRAM, 1)
	}
	if f.Swap > 0 && f.Swap < 64 && (tiny || f.RAM >= 256) {
		c.warnSize("swap", f.Swap, 1)
	}
	if f.Disk >= hugeDisk {
		c.warnSize("disk", f.Disk, gibibyte)
	}
	if f.Ephemeral >= hugeDisk {
		c.warnSize("ephemeral", f.Ephemeral, gibibyte)
	}
}

func (c *checker) checkImage(i *spec.Image) {
	c.ev.defaultImageFormat(i)
	c.checkISO(i)
	c.checkOVF(i)
	c.warnKibibytes("min_ram", i.MinRAM)
	if i.MinRAM > 0 && i.MinRAM < 64 {
		c.warnSize("min_ram", i.MinRAM, 1)
	}
	if i.MinDisk >= hugeDisk {
		c.warnSize("min_disk", i.MinDisk, gibibyte)
	}
}

func (c *checker) checkVolume(v *spec.Volume) {
	c.checkVolumeSource(v)
	c.checkVolumeFile(v)
	if v.Size >= hugeDisk {
		c.warnSize("size", v.Size, gibibyte)
	}
}

func (c *checker) checkHostSizes(h *spec.Host) {
	c.warnKibibytes("reserved_host_memory", h.ReservedMemory)
	if h.ReservedMemory > 0 && h.ReservedMemory < 128 {
		c.warnSize("reserved_host_memory", h.ReservedMemory, 1)
	}
	if h.ReservedDisk >= hugeDisk {
		c.warnSize("reserved_host_disk", h.ReservedDisk, gibibyte)
	}
	if h.Capacity != nil {
		if h.Capacity.RAM > 0 && h.Capacity.RAM < gibibyte {
			c.warnSize("capacity.ram", h.Capacity.RAM, 1)
		}
		if h.Capacity.Disk >= 10*hugeDisk {
			c.warnSize("capacity.disk", h.Capacity.Disk, gibibyte)
		}
	}
}

// warnSize warns of an implausible size if it was written as a plain number, which counts in unit.
func (c *checker) warnSize(field string, size, unit spec.MiB) {
	item := c.findAttr(field)
	if item == nil || !c.isUnitless(item) {
		return
	}
	is, other := "MiB", "GiB"
	if unit == gibibyte {
		is, other = other, is
	}
	name := field[strings.LastIndexByte(field, '.')+1:]
	c.ev.warnOnce(item.expr.Range(), "Is this size meant?", fmt.Sprintf(
		"%s = %d is %s: plain numbers are %s here, as in Nova. Write \"%d%s\" if that was meant, "+
			"or \"%d%s\" if it is right.",
		name, size/unit, formatSize(size), is, size/unit, other, size/unit, is))
}

// findAttr returns an attribute of the block, or of a nested block if field has a dot: "capacity.ram".
func (c *checker) findAttr(field string) *attrItem {
	s := c.block.kind.schema()
	nested, inner, ok := strings.Cut(field, ".")
	if !ok {
		return c.block.content.attr(s, field)
	}
	for _, b := range c.block.content.blocks {
		if info := s.blocks[b.nested]; info.name == nested && b.dynamic == nil {
			return b.content.attr(info.schema, inner)
		}
	}
	return nil
}

// isUnitless reports whether a size was written as a plain number. Sizes taken from other blocks don't count, because
// they always evaluate to plain numbers.
func (c *checker) isUnitless(item *attrItem) bool {
	if slices.ContainsFunc(item.refs, func(t hcl.Traversal) bool { return c.ev.kinds[t.RootName()] != nil }) {
		return false
	}
	a := arg{
		ev: c.ev, scope: scope{block: c.block}.forKey(c.element), item: item, expr: item.expr, rng: item.rng,
		refs: item.refs,
	}
	v, ok := a.plainValue()
	if !ok || a.null {
		return false
	}
	if v.Type() == cty.String {
		_, err := strconv.ParseFloat(strings.TrimSpace(v.AsString()), 64)
		return err == nil
	}
	return v.Type() == cty.Number
}

// formatSize formats a size in a suitable unit: "32 MiB", "195.3 TiB".
func formatSize(m spec.MiB) string {
	value, units := float64(m), []string{"MiB", "GiB", "TiB", "PiB"}
	for value >= 1024 && len(units) > 1 {
		value, units = value/1024, units[1:]
	}
	return strconv.FormatFloat(float64(int64(value*10+0.5))/10, 'f', -1, 64) + " " + units[0]
}
