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

// Plain numbers are MiB for memory and GiB for disks, as in Nova, and are easily mistaken: ram = 32 beside disk = 200
// is a machine of 32 MiB. What follows finds sizes that hardly anybody means, and only among plain numbers: who writes
// a unit knows it.

// hugeDisk is a disk that is rather a mistaken unit: 10,000 GiB are what somebody wrote who thinks of 10 GB in MB.
const hugeDisk = 10_000 << 10

const gibibyte spec.MiB = 1 << 10

// tinyMemory reports whether memory is too little for a guest with such a disk, 0 being as large as its image. Guests
// made for tests are small in both.
func tinyMemory(ram, disk spec.MiB) bool {
	switch {
	case ram < 16:
		return true
	case ram < 64:
		return disk == 0 || disk >= 4*gibibyte
	}
	return ram < 512 && disk/gibibyte*4 >= ram
}

func (c *checker) flavor(f *spec.Flavor) {
	tiny := tinyMemory(f.RAM, f.Disk+f.Ephemeral)
	c.doubt(tiny, "ram", f.RAM, 1)
	c.doubt(f.MaxRAM > 0 && tinyMemory(f.MaxRAM, f.Disk+f.Ephemeral), "max_ram", f.MaxRAM, 1)
	c.doubt(f.Swap > 0 && f.Swap < 64 && (tiny || f.RAM >= 256), "swap", f.Swap, 1)
	c.doubt(f.Disk >= hugeDisk, "disk", f.Disk, gibibyte)
	c.doubt(f.Ephemeral >= hugeDisk, "ephemeral", f.Ephemeral, gibibyte)
}

func (c *checker) image(i *spec.Image) {
	c.doubt(i.MinRAM > 0 && i.MinRAM < 64, "min_ram", i.MinRAM, 1)
	c.doubt(i.MinDisk >= hugeDisk, "min_disk", i.MinDisk, gibibyte)
}

func (c *checker) volume(v *spec.Volume) { c.doubt(v.Size >= hugeDisk, "size", v.Size, gibibyte) }

func (c *checker) pool(p *spec.Pool) {
	c.doubt(p.ImageCacheLimit >= hugeDisk, "image_cache_limit", p.ImageCacheLimit, gibibyte)
}

func (c *checker) hostSizes(h *spec.Host) {
	c.doubt(h.ReservedMemory > 0 && h.ReservedMemory < 128, "reserved_host_memory", h.ReservedMemory, 1)
	c.doubt(h.ReservedDisk >= hugeDisk, "reserved_host_disk", h.ReservedDisk, gibibyte)
	if h.Capacity != nil {
		c.doubt(h.Capacity.RAM > 0 && h.Capacity.RAM < gibibyte, "capacity.ram", h.Capacity.RAM, 1)
		c.doubt(h.Capacity.Disk >= 10*hugeDisk, "capacity.disk", h.Capacity.Disk, gibibyte)
	}
}

// doubt warns of a size when it is hardly meant and was written as a plain number, which counts in unit.
func (c *checker) doubt(hardly bool, field string, size, unit spec.MiB) {
	if !hardly {
		return
	}
	item := c.written(field)
	if item == nil || !c.unitless(item) {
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
		name, size/unit, amount(size), is, size/unit, other, size/unit, is))
}

// written returns an attribute of the block, or of a nested one: capacity.ram.
func (c *checker) written(field string) *attrItem {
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

// unitless reports whether a size was written as a plain number. Those of other flavors read as such, whatever was
// written there.
func (c *checker) unitless(item *attrItem) bool {
	if slices.ContainsFunc(item.refs, func(t hcl.Traversal) bool { return c.ev.kinds[t.RootName()] != nil }) {
		return false
	}
	a := arg{
		ev: c.ev, scope: scope{block: c.block}.forKey(c.element), item: item, expr: item.expr, rng: item.rng,
		refs: item.refs,
	}
	v, ok := a.plain()
	if !ok || a.null {
		return false
	}
	if v.Type() == cty.String {
		_, err := strconv.ParseFloat(strings.TrimSpace(v.AsString()), 64)
		return err == nil
	}
	return v.Type() == cty.Number
}

// amount writes a size with the unit that suits it: 32 MiB, 195.3 TiB.
func amount(m spec.MiB) string {
	value, units := float64(m), []string{"MiB", "GiB", "TiB", "PiB"}
	for value >= 1024 && len(units) > 1 {
		value, units = value/1024, units[1:]
	}
	return strconv.FormatFloat(float64(int64(value*10+0.5))/10, 'f', -1, 64) + " " + units[0]
}
