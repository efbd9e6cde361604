package lang

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// An instance may write vcpus, ram and disk itself. A spec.Instance has no fields for them: it gets a derived flavor
// instead, so that nothing after the language has to know the difference. See spec.Flavor.Derive.

// sizeArguments are the arguments of a flavor that an instance takes too.
var sizeArguments = []string{"vcpus", "ram", "disk"}

// ownSize holds the size arguments of the instance that is being decoded.
type ownSize struct {
	values                    spec.Flavor
	hasVCPUs, hasRAM, hasDisk bool
}

// ownSizeField reads an argument of an instance as a flavor does. It is null or valid if checkInstance runs.
func ownSizeField(name string, has func(*ownSize) *bool) field[spec.Instance] {
	inFlavor := flavorTable.fields[flavorTable.sch.index[name]]
	return newField(name, inFlavor.typ, func(a *arg, _ *spec.Instance) {
		size := &a.scope.block.content.size
		inFlavor.set(a, &size.values)
		*has(size) = !a.null
	}).withDoc(inFlavor.doc).withDefaultDoc("the flavor's")
}

// resolveSize gives an instance that writes a size of its own the flavor for that. It reports whether it has a flavor.
func (c *checker) resolveSize(i *spec.Instance) bool {
	size := &c.block.content.size
	if i.Flavor == "" && !(size.hasVCPUs && size.hasRAM) {
		c.reportMissingSize(size)
		return false
	}
	if !size.hasVCPUs && !size.hasRAM && !size.hasDisk {
		return true
	}
	var base spec.Flavor
	if i.Flavor != "" {
		declared := lookupElement[spec.Flavor](c.ev, i.Flavor)
		if declared == nil { // Its block has reported a mistake, or depends on a variable without a value.
			c.ev.errors++
			return false
		}
		base = *declared
	}
	if c.ev.tenant != "" && base.ExtraSpecs[hardware.AliasKey] != "" {
		c.fail("flavor", "PCI devices with a size of the tenant's", "%s has PCI devices, so only the host stack can "+
			"choose the size that goes with them. Remove vcpus, ram and disk from this instance.", i.Flavor.Local())
		return false
	}
	f := size.over(base).Derive(c.ev.tenant)
	c.checkFlavor(&f)
	if c.ev.derived[f.Address] == nil {
		f.Source = i.Source
		c.ev.derived[f.Address] = new(f)
	}
	i.Flavor = f.Address
	return true
}

// over returns a flavor with these sizes in place of its own.
func (s *ownSize) over(f spec.Flavor) spec.Flavor {
	if s.hasVCPUs {
		f.VCPUs = s.values.VCPUs
	}
	if s.hasRAM {
		f.RAM = s.values.RAM
	}
	if s.hasDisk {
		f.Disk = s.values.Disk
	}
	return f.Resized(f.VCPUs, f.RAM, f.Disk)
}

func (c *checker) reportMissingSize(size *ownSize) {
	lacks, write := "size", `vcpus = 2 and ram = "2GiB"`
	if size.hasVCPUs {
		lacks, write = "ram", `ram = "2GiB"`
	} else if size.hasRAM {
		lacks, write = "vcpus", "vcpus = 2"
	}
	c.ev.reportMissing(c.block.def, "Missing argument", fmt.Sprintf(
		"%s has no %s. Add, for example, %s, or refer to a flavor block with flavor = flavor.NAME.",
		c.block.title(), lacks, write))
}

// withDerived returns the declared flavors, followed by the derived ones that no block spells out.
func (ev *evaluator) withDerived(declared []spec.Flavor) []spec.Flavor {
	all, taken := slices.Clip(declared), map[string]bool{}
	for i := range declared {
		f := &declared[i]
		taken[f.Name] = true
		// A spec without derived flavors may be older than their names.
		if len(ev.derived) > 0 && !f.Address.IsDerived() && spec.NewAddress("flavor", f.Name).IsDerived() {
			ev.errorOnce(ev.attrRange(f.Address, "name"), reservedName, describeReservedName(f))
		}
	}
	for _, name := range sortedKeys(ev.derived) {
		if f := ev.derived[name]; !taken[f.Name] {
			all = append(all, *f)
		}
	}
	return all
}

// isTrueToName reports whether a flavor is the derived one that its address and name state. Plans rely on that.
func isTrueToName(f *spec.Flavor, tenant string) bool {
	derived := f.Derive(tenant)
	return derived.Address == f.Address && derived.Name == f.Name
}

const reservedName = "Reserved name"

func describeReservedName(f *spec.Flavor) string {
	return fmt.Sprintf("Labels and names such as %q are kept for the sizes that instances write themselves. "+
		"Give this flavor another.", f.Derive("").Name)
}

// findArgument returns an argument of the block, or nil. For a size that an instance doesn't write, that is its flavor.
func (b *block) findArgument(name string) *attrItem {
	item := b.content.attr(b.kind.schema(), name)
	if item == nil && slices.Contains(sizeArguments, name) {
		return b.content.attr(b.kind.schema(), "flavor")
	}
	return item
}

// describeFlavor names an instance's flavor for a message that points into the instance's block.
func describeFlavor(a spec.Address) string {
	if a.IsDerived() {
		return "this instance"
	}
	return string(a)
}
