package firstspec

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/observe/discover"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// HostChoices holds the user's options for new hosts. Both may be empty.
type HostChoices struct{ Name, Zone string }

// AddHosts returns a file for each of the first n hosts of a fleet. The others are the folder's.
func AddHosts(fleet *discover.Fleet, n int, to Folder, choices HostChoices) (*Draft, error) {
	w := &writer{fleet: fleet, spec: *to.Spec, labels: usedLabels(to)}
	for _, h := range w.spec.Hosts {
		w.labels[spec.NewAddress("host", h.Name)] = true
	}
	zone, err := w.findZone(choices.Zone)
	if err != nil {
		return nil, err
	}
	ratios := fitDiskRatios(fleet)
	for i, h := range fleet.Hosts[:n] {
		name := slug(cmp.Or(choices.Name, dnsName(h)[0]), "host")
		block := spec.Host{Address: w.labels.take("host", name), Name: name, Zone: zone}
		if block.Address.Label() != name {
			return nil, fmt.Errorf("the folder has a host %s already; correct its uri, or choose another -name", name)
		}
		if !w.spec.Simulated() {
			w.inheritSettings(&block, h)
			w.reviewHost(&block, i)
		}
		var t text
		writeHost(&t, h, &block, ratios[i])
		added, err := file("host-"+name+lang.SpecSuffix, &t)
		if err != nil {
			return nil, err
		}
		w.Files = append(w.Files, added)
	}
	return &w.Draft, nil
}

func (w *writer) findZone(name string) (spec.Address, error) {
	var names []string
	for _, z := range w.spec.Zones {
		if names = append(names, z.Name); z.Name == name || string(z.Address) == name {
			return z.Address, nil
		}
	}
	if name != "" {
		return "", fmt.Errorf("the folder has no zone %s; it has %s", name, cmp.Or(list(names), "none"))
	}
	if len(names) > 0 {
		w.Warnings = append(w.Warnings, "Without a zone in its block, a host gets no instances of "+list(names)+".")
	}
	return "", nil
}

// inheritSettings gives a block the virt_type that all hosts have, and their mappings of the bridges that it has too.
func (w *writer) inheritSettings(block *spec.Host, h *discover.Host) {
	block.BridgeMappings = map[string]string{}
	virtTypes := map[string]bool{}
	for _, other := range w.spec.Hosts {
		virtTypes[other.VirtType] = true
		for network, bridge := range other.BridgeMappings {
			if mayHaveDevice(h, bridge) {
				block.BridgeMappings[network] = bridge
			}
		}
	}
	if all := slices.Collect(maps.Keys(virtTypes)); len(all) == 1 && slices.Contains(h.Info.VirtTypes, all[0]) {
		block.VirtType = all[0]
	}
}

func mayHaveDevice(h *discover.Host, name string) bool {
	return slices.Contains(h.Networks.Devices, name) || h.Networks.UnlistedBridges ||
		slices.ContainsFunc(h.Networks.Networks, func(n hypervisor.Network) bool {
			return n.Kind == hypervisor.NetworkBridge && n.Name == name
		})
}

// reviewHost warns of the networks and shared folders that the i-th host lacks, and of its guests.
func (w *writer) reviewHost(block *spec.Host, i int) {
	h := w.fleet.Hosts[i]
	warn := func(format string, args ...any) {
		w.Warnings = append(w.Warnings, block.Name+" "+fmt.Sprintf(format, args...))
	}
	for _, n := range w.spec.Networks {
		switch device := cmp.Or(n.Macvtap, n.Bridge, block.BridgeMappings[n.PhysicalNetwork]); {
		case n.LibvirtNetwork != "":
			if !slices.ContainsFunc(h.Networks.Networks, func(has hypervisor.Network) bool {
				return has.Kind == hypervisor.NetworkLibvirt && has.Name == n.LibvirtNetwork && has.Active
			}) {
				warn("lacks %s: start the libvirt network %s there.", n.Address, n.LibvirtNetwork)
			}
		case device == "":
			warn("lacks %s: add %s to its bridge_mappings.", n.Address, n.PhysicalNetwork)
		case !mayHaveDevice(h, device) && n.OpenVSwitch && h.Networks.Devices != nil:
			warn("lacks %s, unless %s has the userspace datapath, which libvirt doesn't list: set it up there.",
				n.Address, device)
		case !mayHaveDevice(h, device) && (n.Unfiltered() == "" || h.Networks.Devices != nil):
			warn("lacks %s: set up %s there.", n.Address, device)
		}
	}
	for _, p := range w.spec.Pools {
		f := w.fleet.FolderOf(spec.CanonicalPath(p.Path) + "/disk")
		if p.Shared && f != nil && len(f.SharedWith(h)) == 0 &&
			slices.ContainsFunc(f.Views, func(v *discover.View) bool { return v.Host != h && len(v.Files) > 0 }) {
			warn("doesn't see the files of %s: mount %s there before you apply.", p.Address, p.Path)
		}
	}
	if guests := slices.DeleteFunc(slices.Clone(h.Guests), (*discover.Guest).IsStamped); len(guests) > 0 {
		warn("has %s that novaplan leaves alone until you run %s.",
			render.Count(len(guests), "guest"), advise.Command("adopt %s", block.Name))
	}
}
