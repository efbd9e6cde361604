package lang

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// aggregateArguments lists the settings that Nova reads from an aggregate's metadata and that are block arguments in
// novaplan.
var aggregateArguments = []string{
	"cpu_allocation_ratio", "ram_allocation_ratio", "disk_allocation_ratio", "max_io_ops_per_host",
	"max_instances_per_host",
}

// checkAggregate reports metadata keys that Nova's scheduler acts on but novaplan ignores.
func (c *checker) checkAggregate(g *spec.Aggregate) {
	for _, name := range aggregateArguments {
		if value, ok := g.Metadata[name]; ok {
			c.warn("metadata", "Metadata without an effect",
				"%s isn't read from the metadata here. Write it in the block itself: %s = %s", name, name, value)
		}
	}
	if zone, ok := g.Metadata["availability_zone"]; ok {
		c.checkZoneMetadata(g, zone)
	}
}

// checkZoneMetadata refuses Nova's availability_zone metadata, unless all hosts of the aggregate are already in a zone
// of that name.
func (c *checker) checkZoneMetadata(g *spec.Aggregate, zone string) {
	var lines []string
	for _, address := range g.Hosts {
		h := lookupElement[spec.Host](c.ev, address)
		if h == nil {
			return // The host has an error of its own.
		}
		if z := lookupElement[spec.Zone](c.ev, h.Zone); z != nil && z.Name == zone {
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
		where = joinAnd(lines)
	}
	block, reference := c.suggestZone(zone)
	c.fail("metadata", "Invalid value for metadata", "A zone isn't made by metadata here: instances of zone %s would "+
		"find no host. Write%s\n\n  zone = %s\n\nin %s, and remove availability_zone from the metadata.",
		zone, block, reference, where)
}

// suggestZone returns the address of the named zone. If no such zone exists, it also returns the text of a block that
// declares it.
func (c *checker) suggestZone(name string) (block string, reference spec.Address) {
	for _, b := range c.ev.kinds["zone"].list {
		list, _ := b.elements.([]spec.Zone)
		for i := range list {
			if list[i].Name == name {
				return "", list[i].Address
			}
		}
	}
	label := strings.ReplaceAll(name, `"`, "")
	return fmt.Sprintf("\n\n  zone %q {}\n\nand", label), spec.NewAddress("zone", label)
}

// IsAggregateArgument reports whether a key of Nova's aggregate metadata is an argument of the block here.
func IsAggregateArgument(key string) bool { return slices.Contains(aggregateArguments, key) }
