package lang

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// host checks what is written about one host.
func (c *checker) host(h *spec.Host) {
	c.hostSizes(h)
	if h.Fence == nil {
		return
	}
	at := c.block.def
	for _, b := range c.block.content.blocks {
		if c.block.kind.schema().blocks[b.nested].name == "fence" {
			at = b.def
		}
	}
	c.ev.warnOnce(at, "fence has no effect yet", "novaplan doesn't switch hosts off by itself yet, so that nothing "+
		"is done with this block. When a host is lost, make sure that it is off and write mode = \"fenced\".")
}

// aggregateArguments are what Nova reads from the metadata of aggregates, and what is an argument of the block here.
var aggregateArguments = []string{
	"cpu_allocation_ratio", "ram_allocation_ratio", "disk_allocation_ratio", "max_io_ops_per_host",
	"max_instances_per_host",
}

// aggregate finds metadata that Nova's scheduler acts on and that has another place here.
func (c *checker) aggregate(g *spec.Aggregate) {
	for _, name := range aggregateArguments {
		if value, ok := g.Metadata[name]; ok {
			c.warn("metadata", "Metadata without an effect",
				"%s isn't read from the metadata here. Write it in the block itself: %s = %s", name, name, value)
		}
	}
	if zone, ok := g.Metadata["availability_zone"]; ok {
		c.zoneByMetadata(g, zone)
	}
}

// zoneByMetadata refuses Nova's way to make a zone, unless the hosts are in one of that name.
func (c *checker) zoneByMetadata(g *spec.Aggregate, zone string) {
	var lines []string
	for _, address := range g.Hosts {
		h := lookup[spec.Host](c.ev, address)
		if h == nil {
			return // wrong itself
		}
		if z := lookup[spec.Zone](c.ev, h.Zone); z != nil && z.Name == zone {
			continue
		}
		if line := string(address.Block()); len(lines) == 0 || lines[len(lines)-1] != line {
			lines = append(lines, line)
		}
	}
	if len(lines) == 0 && len(g.Hosts) > 0 {
		return
	}
	where := "its hosts"
	if len(lines) > 0 {
		where = allOf(lines)
	}
	block, reference := c.zoneBlock(zone)
	c.fail("metadata", "Invalid value for metadata", "A zone isn't made by metadata here: instances of zone %s would "+
		"find no host. Write%s\n\n  zone = %s\n\nin %s, and remove availability_zone from the metadata.",
		zone, block, reference, where)
}

// zoneBlock returns the reference to the zone of a name, and the block to write for it when there is none.
func (c *checker) zoneBlock(name string) (block string, reference spec.Address) {
	for _, b := range c.ev.kinds["zone"].list {
		list, _ := b.out.([]spec.Zone)
		for i := range list {
			if list[i].Name == name {
				return "", list[i].Address
			}
		}
	}
	label := strings.ReplaceAll(name, `"`, "")
	return fmt.Sprintf("\n\n  zone %q {}\n\nand", label), spec.NewAddress("zone", label)
}
