package lang

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/spec"
)

// checkHosts refuses one libvirt under two names, and simulated hosts among real ones.
func (ev *evaluator) checkHosts(s *spec.Spec) {
	byURI := map[string]*spec.Host{}
	var sim, genuine *spec.Host
	for i := range s.Hosts {
		h := &s.Hosts[i]
		if h.URI == "" {
			continue
		}
		if first := byURI[h.URI]; first != nil {
			ev.errorOnce(ev.attrRange(h.Address, "uri"), "Duplicate host",
				fmt.Sprintf("%s and %s (%s) have the same uri %q. One libvirt is one host.",
					h.Address, first.Address, fileLine(ev.attrRange(first.Address, "uri")), h.URI))
		} else {
			byURI[h.URI] = h
		}
		switch {
		case h.Simulated():
			sim = firstHost(sim, h)
		case strings.HasPrefix(strings.ToLower(h.URI), "qemu"): // Other schemes were refused during decoding.
			genuine = firstHost(genuine, h)
		}
	}
	if sim != nil && genuine != nil {
		ev.errorOnce(ev.attrRange(sim.Address, "uri"), "Simulated and real hosts",
			fmt.Sprintf("%s is simulated (%s) and %s is real (%s). A spec has one or the other; "+
				"`novaplan plan -simulate` tries a real spec on simulated hosts.", sim.Address, sim.URI,
				genuine.Address, genuine.URI))
	}
}

func firstHost(have, h *spec.Host) *spec.Host {
	if have != nil {
		return have
	}
	return h
}

// checkAddresses refuses the same fixed_ip or mac twice.
func (ev *evaluator) checkAddresses(s *spec.Spec) {
	type key struct {
		network spec.Address
		value   string
	}
	seen := map[key]spec.Address{}
	reserve := func(i *spec.Instance, k key, field string) {
		first, ok := seen[k]
		if !ok {
			seen[k] = i.Address
			return
		}
		ev.errorOnce(ev.nicAttrRange(i.Address, field), "Duplicate "+field,
			fmt.Sprintf("%s and %s (%s) both have %s %s.",
				i.Address, first, fileLine(ev.nicAttrRange(first, field)), field, k.value))
	}
	for n := range s.Instances {
		i := &s.Instances[n]
		for _, nic := range i.NICs {
			if nic.FixedIP != "" {
				reserve(i, key{nic.Network, spec.CanonicalIP(nic.FixedIP)}, "fixed_ip")
			}
			if nic.FixedIPv6 != "" {
				reserve(i, key{nic.Network, spec.CanonicalIP(nic.FixedIPv6)}, "fixed_ipv6")
			}
			for _, ip := range nic.ExtraIPs {
				reserve(i, key{nic.Network, spec.CanonicalIP(ip)}, "extra_ips")
			}
			if nic.MAC != "" {
				reserve(i, key{"", nic.MAC}, "mac")
			}
		}
	}
}

// nicAttrRange returns the range of the named attribute in the first nic block that sets it, or else the instance's
// header.
func (ev *evaluator) nicAttrRange(addr spec.Address, field string) hcl.Range {
	b := ev.blockAt(addr)
	s := b.kind.schema()
	for _, it := range b.content.blocks {
		info := s.blocks[it.nested]
		if item := it.content.attr(info.schema, field); info.name == "nic" && item != nil {
			return item.expr.Range()
		}
	}
	return b.def
}

// checkImages refuses a flavor that is too small for the image, or whose vCPUs don't fit the image's CPU topology.
func (ev *evaluator) checkImages(s *spec.Spec) {
	images := map[spec.Address]*spec.Image{}
	for i := range s.Images {
		if im := &s.Images[i]; im.MinDisk > 0 || im.MinRAM > 0 || len(im.Properties) > 0 {
			images[im.Address] = im
		}
	}
	if len(images) == 0 {
		return
	}
	flavors := map[spec.Address]*spec.Flavor{}
	for i := range s.Flavors {
		flavors[s.Flavors[i].Address] = &s.Flavors[i]
	}
	for n := range s.Instances {
		i := &s.Instances[n]
		im, f := images[i.Image], flavors[i.Flavor]
		if im == nil || f == nil {
			continue
		}
		if f.Disk > 0 && f.Disk < im.MinDisk {
			ev.errorOnce(ev.attrRange(i.Address, "disk"), "Flavor too small",
				fmt.Sprintf("%s needs a root disk of %d MiB, %s has %d MiB.",
					im.Address, im.MinDisk, describeFlavor(f.Address), f.Disk))
		}
		if f.RAM > 0 && f.RAM < im.MinRAM {
			ev.errorOnce(ev.attrRange(i.Address, "ram"), "Flavor too small",
				fmt.Sprintf("%s needs %d MiB of memory, %s has %d MiB.",
					im.Address, im.MinRAM, describeFlavor(f.Address), f.RAM))
		}
		if _, err := spec.TopologyOf(spec.MergeProperties(im.Properties, i.Properties), f.VCPUs); err != nil {
			ev.errorOnce(ev.attrRange(i.Address, "vcpus"), "Flavor doesn't fit the image",
				fmt.Sprintf("%s for %s: %s.", describeFlavor(f.Address), im.Address, err))
		}
	}
}

// checkDependencies refuses cycles of depends_on, block by block.
func (ev *evaluator) checkDependencies(s *spec.Spec) {
	all := s.Dependencies()
	after, state := spec.ByDependent(all), map[*spec.Dependency]evalState{}
	for _, d := range all {
		if state[d] == waiting {
			ev.findDependencyCycles(d.By[0].Address, after, state)
		}
	}
}

// findDependencyCycles reports the cycles reachable from start. It uses an explicit stack, because a chain can be as
// long as the spec.
func (ev *evaluator) findDependencyCycles(
	start spec.Address, after map[spec.Address]*spec.Dependency, state map[*spec.Dependency]evalState,
) {
	type step struct {
		at   spec.Address
		next int
	}
	stack := []step{{at: start}}
	state[after[start]] = running
	for len(stack) > 0 {
		top := &stack[len(stack)-1]
		if top.next == len(after[top.at].On) {
			state[after[top.at]] = finished
			stack = stack[:len(stack)-1]
			continue
		}
		to := after[top.at].On[top.next]
		top.next++
		switch d := after[to]; {
		case state[d] == running:
			names := []string{string(to)}
			for _, s := range stack[slices.IndexFunc(stack, func(s step) bool { return after[s.at] == d })+1:] {
				names = append(names, string(s.at))
			}
			ev.errorOnce(ev.attrRange(to, "depends_on"), "Cycle of depends_on",
				strings.Join(append(names, string(to)), " -> ")+".")
		case state[d] == waiting && d != nil:
			state[d] = running
			stack = append(stack, step{at: to})
		}
	}
}

// warnDrainByFlag warns of a mode that the next command without the same -var would undo.
func (ev *evaluator) warnDrainByFlag(s *spec.Spec) {
	for i := range s.Hosts {
		h := &s.Hosts[i]
		if name, ok := strings.CutPrefix(h.ModeAt.File, "-var "); ok && h.Mode != spec.ModeActive {
			ev.warnf(ev.attrRange(h.Address, "mode"), "Mode set by -var", "%s gets mode = %q from -var %s. "+
				"The next apply without it would undo that; write it in a *.auto.npvars file.", h.Address, h.Mode, name)
			return
		}
	}
}
