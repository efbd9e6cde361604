package hardware

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// parser combines the settings of a flavor and an image, each of which is valid by itself.
type parser struct {
	vcpus         int
	ramMiB        int64
	flavor, image map[string]string
	aliases       []Alias

	dedicated CPUSet
	needs     Needs
}

// Parse returns what a flavor and an image ask for, or nil if that is nothing.
func Parse(vcpus int, ramMiB int64, extraSpecs, properties map[string]string, aliases []Alias) (*Needs, error) {
	if !Asks(extraSpecs, properties) {
		return nil, nil
	}
	if vcpus < 1 || vcpus > MaxCPUs || ramMiB < 1 || ramMiB > maxCellMiB {
		return nil, fmt.Errorf("no guest has %d vCPUs and %d MiB of memory", vcpus, ramMiB)
	}
	if err := cmp.Or(checkValues(extraSpecs, IsExtraSpec), checkValues(properties, IsProperty)); err != nil {
		return nil, err
	}
	p := &parser{vcpus: vcpus, ramMiB: ramMiB, flavor: extraSpecs, image: properties, aliases: aliases}
	for _, read := range []func() error{
		p.readCPUPolicy, p.readMask, p.readThreadPolicy, p.readPageSize, p.readCells, p.readEmulatorPolicy, p.readPCI,
	} {
		if err := read(); err != nil {
			return nil, err
		}
	}
	if len(p.needs.Cells)+len(p.needs.PCI) == 0 {
		return nil, nil
	}
	return new(p.needs), nil
}

func checkValues(values map[string]string, reads func(string) bool) error {
	for _, key := range filter(slices.Sorted(maps.Keys(values)), reads) {
		if err := CheckValue(key, values[key]); err != nil {
			return err
		}
	}
	return nil
}

// both returns the flavor's and the image's value of a setting.
func (p *parser) both(name string) (flavor, image string) {
	canonical := func(value string) string {
		if settings[name].isPlain(value) {
			return strings.ToLower(value)
		}
		return value
	}
	return canonical(p.flavor["hw:"+name]), canonical(p.image["hw_"+name])
}

func (p *parser) forbidden(name string) error {
	flavor, image := p.both(name)
	return fmt.Errorf("the image's hw_%s = %q can't override the flavor's hw:%[1]s = %[3]q; remove one of them",
		name, image, flavor)
}

func (p *parser) readCPUPolicy() error {
	flavor, image := p.both("cpu_policy")
	byCost := []string{"shared", "mixed", "dedicated"}
	if flavor != "" && slices.Index(byCost, image) > slices.Index(byCost, flavor) {
		return p.forbidden("cpu_policy")
	}
	if policy := cmp.Or(flavor, image); policy != "shared" {
		p.needs.CPUPolicy = CPUPolicy(policy)
	}
	return nil
}

func (p *parser) readMask() error {
	mask := p.flavor["hw:cpu_dedicated_mask"]
	switch policy := p.needs.CPUPolicy; {
	case (policy == Mixed) != (mask != ""):
		return errors.New(`hw:cpu_policy = "mixed" and hw:cpu_dedicated_mask need each other`)
	case policy == Dedicated:
		p.dedicated = span(0, p.vcpus)
	case policy == Mixed:
		all, whole := span(0, p.vcpus), mask
		if strings.HasPrefix(strings.TrimSpace(mask), "^") {
			whole = all.String() + "," + mask
		}
		p.dedicated, _ = ParseCPUSet(whole)
		if len(p.dedicated) == 0 || len(p.dedicated) >= p.vcpus || len(p.dedicated.Without(all)) > 0 {
			return fmt.Errorf("hw:cpu_dedicated_mask = %q must name some of the vCPUs %s, and not all", mask, all)
		}
	}
	return nil
}

func (p *parser) readThreadPolicy() error {
	const traitKey = "trait:HW_CPU_HYPERTHREADING"
	flavor, image := p.both("cpu_thread_policy")
	policy, trait := cmp.Or(flavor, image), cmp.Or(p.flavor[traitKey], p.image[traitKey])
	switch {
	case policy != "prefer" && image != "" && image != policy:
		return p.forbidden("cpu_thread_policy")
	case policy != "" && trait != "":
		return errors.New("hw:cpu_thread_policy and " + traitKey + " can't be combined; remove one of them")
	case policy != "" && p.needs.CPUPolicy == "":
		return errors.New(`hw:cpu_thread_policy needs hw:cpu_policy = "dedicated" or "mixed"`)
	case p.needs.CPUPolicy == "":
	case policy == "require", trait == "required":
		p.needs.ThreadPolicy = ThreadsRequire
	case policy == "isolate", trait == "forbidden":
		p.needs.ThreadPolicy = ThreadsIsolate
	}
	return nil
}

func (p *parser) readEmulatorPolicy() error {
	policy, _ := p.both("emulator_threads_policy")
	if policy == "isolate" && p.needs.CPUPolicy == "" {
		return errors.New(`hw:emulator_threads_policy = "isolate" needs hw:cpu_policy = "dedicated" or "mixed"`)
	}
	if len(p.needs.Cells) > 0 {
		p.needs.EmulatorPolicy = EmulatorPolicy(policy)
	}
	return nil
}

func (p *parser) readPageSize() (err error) {
	flavor, image := p.both("mem_page_size")
	if image != "" && flavor != "large" && flavor != "any" {
		return fmt.Errorf(`the image's hw_mem_page_size = %q needs a flavor with hw:mem_page_size = "large" or "any"`,
			image)
	}
	if flavor != "" {
		p.needs.PageSize, err = ParsePageSize(cmp.Or(image, flavor))
	}
	return err
}

// perCell returns the values of a numbered setting, by cell. A gap in the numbers leaves a value empty.
func (p *parser) perCell(name string) ([]string, error) {
	list := func(values map[string]string, prefix string) (found []string) {
		for key := range values {
			if _, known := settingOf(key); known && strings.HasPrefix(key, prefix) {
				found = append(found, values[prefix+strconv.Itoa(len(found))])
			}
		}
		return found
	}
	flavor, image := list(p.flavor, "hw:"+name), list(p.image, "hw_"+name)
	if flavor != nil && image != nil {
		return nil, p.forbidden(name + "0")
	}
	return append(flavor, image...), nil
}

func (p *parser) readCells() error {
	flavor, image := p.both("numa_nodes")
	count, _ := strconv.Atoi(cmp.Or(flavor, image, "0"))
	if p.needs.CPUPolicy != "" || p.needs.PageSize != 0 {
		count = max(count, 1)
	}
	cpus, errCPUs := p.perCell("numa_cpus.")
	memory, errMemory := p.perCell("numa_mem.")
	switch {
	case flavor != "" && image != "":
		return p.forbidden("numa_nodes")
	case errCPUs != nil || errMemory != nil:
		return cmp.Or(errCPUs, errMemory)
	case cpus != nil || memory != nil:
		return p.divideAsTold(count, cpus, memory)
	case p.vcpus > 0 && count > p.vcpus:
		return fmt.Errorf("%d NUMA cells need a vCPU each, and the flavor has %d; ask for fewer cells or more vCPUs",
			count, p.vcpus)
	case count > 0 && (p.vcpus%count != 0 || p.ramMiB%int64(count) != 0):
		return fmt.Errorf("%d vCPUs and %d MiB don't divide evenly into %d NUMA cells; "+
			"set hw:numa_cpus.N and hw:numa_mem.N for each", p.vcpus, p.ramMiB, count)
	}
	for i := range count {
		p.addCell(span(i*p.vcpus/count, p.vcpus/count), p.ramMiB/int64(count))
	}
	return nil
}

func (p *parser) divideAsTold(count int, cpus, memory []string) error {
	if len(cpus) != count || len(memory) != count || slices.Contains(slices.Concat(cpus, memory), "") {
		return errors.New("hw:numa_cpus.N and hw:numa_mem.N need hw:numa_nodes, and each N from 0 to one less than it")
	}
	left, sum := span(0, p.vcpus), int64(0)
	for i := range count {
		vcpus, _ := ParseCPUSet(cpus[i])
		mib, _ := strconv.ParseInt(memory[i], 10, 64)
		if len(vcpus) == 0 || len(vcpus.Without(left)) > 0 {
			return fmt.Errorf("hw:numa_cpus.%d = %q must name some of the vCPUs %s that no other cell has",
				i, cpus[i], span(0, p.vcpus))
		}
		left, sum = left.Without(vcpus), sum+mib
		p.addCell(vcpus, mib)
	}
	if len(left) > 0 {
		return fmt.Errorf("no hw:numa_cpus.N has the vCPUs %s", left)
	}
	if sum != p.ramMiB {
		return fmt.Errorf("hw:numa_mem.N add up to %d MiB, and the flavor has %d MiB", sum, p.ramMiB)
	}
	return nil
}

func (p *parser) addCell(vcpus CPUSet, mib int64) {
	p.needs.Cells = append(p.needs.Cells, GuestCell{vcpus, vcpus.Intersect(p.dedicated), mib})
}

func (p *parser) readPCI() error {
	flavor, image := p.both("pci_numa_affinity_policy")
	if flavor != "" && image != "" && flavor != image {
		return p.forbidden("pci_numa_affinity_policy")
	}
	p.needs.PCI, _ = ParseRequests(p.flavor[AliasKey])
	for i := range p.needs.PCI {
		r := &p.needs.PCI[i]
		for _, a := range p.aliases {
			if a.Name == r.Alias {
				r.Kinds = append(r.Kinds, PCIKind{a.Vendor, a.Product, a.Type})
				r.Policy = cmp.Or(NUMAPolicy(flavor), NUMAPolicy(image), a.Policy, NUMALegacy)
			}
		}
		if r.Kinds == nil {
			return fmt.Errorf("PCI alias %[1]s is not defined: the fleet's scheduler block has no pci_alias %[1]q",
				r.Alias)
		}
	}
	return nil
}
