package fleet

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// DefinitionDrift lists the differences between a domain and its recorded instance. Facts that the observation lacks
// are not compared, and a recorded layer counts as its disk.
func DefinitionDrift(d *observed.Domain, have *state.Instance) []string {
	var diffs []string
	if len(have.Layers) > 0 {
		d = new(*d)
		d.Disks = state.BelowLayers(d.Disks, have.Layers)
	}
	size := have.Nominal()
	if !d.Persistent {
		diffs = append(diffs, "its definition is gone, so it is lost when it stops")
	}
	if d.VCPUs > 0 && d.VCPUs != size.VCPUs {
		diffs = append(diffs, fmt.Sprintf("vcpus %d, recorded %d", d.VCPUs, size.VCPUs))
	}
	if d.MemoryMiB > 0 && d.MemoryMiB != size.MemoryMiB {
		diffs = append(diffs, fmt.Sprintf("memory %d MiB, recorded %d MiB", d.MemoryMiB, size.MemoryMiB))
	}
	if have.Found != nil {
		return append(diffs, missingDevices(d, have)...)
	}
	sameDisks := slices.EqualFunc(d.Disks, have.Disks, func(path string, x state.Disk) bool { return path == x.Path })
	if sameDisks && slices.EqualFunc(d.MACs, have.NICs, func(mac string, n state.NIC) bool { return mac == n.MAC }) {
		return diffs
	}
	var disks, macs []string
	for _, x := range have.Disks {
		disks = append(disks, x.Path)
	}
	for _, n := range have.NICs {
		macs = append(macs, strings.ToLower(n.MAC))
	}
	if len(disks) > 0 {
		diffs = append(diffs, setDifference("disk", d.Disks, disks)...)
	}
	seen := make([]string, len(d.MACs))
	for i, m := range d.MACs {
		seen[i] = strings.ToLower(m)
	}
	if len(macs) > 0 {
		diffs = append(diffs, setDifference("interface", seen, macs)...)
	}
	return diffs
}

// missingDevices lists the volumes and NICs that the spec gives an adopted guest, and its domain lacks. All other
// devices are its owner's to change.
func missingDevices(d *observed.Domain, have *state.Instance) (diffs []string) {
	for i := range have.Disks {
		if disk := &have.Disks[i]; disk.IsVolume() && !slices.Contains(d.Disks, disk.Path) {
			diffs = append(diffs, "disk "+disk.Path+" is missing")
		}
	}
	for i := range have.NICs {
		if mac := strings.ToLower(have.NICs[i].MAC); !slices.Contains(d.MACs, mac) {
			diffs = append(diffs, "interface "+mac+" is missing")
		}
	}
	return diffs
}

func setDifference(noun string, seen, recorded []string) []string {
	if len(seen) == 0 {
		return nil
	}
	var diffs []string
	for _, s := range seen {
		if !slices.Contains(recorded, s) {
			diffs = append(diffs, noun+" "+s+" isn't recorded")
		}
	}
	for _, r := range recorded {
		if !slices.Contains(seen, r) {
			diffs = append(diffs, noun+" "+r+" is missing")
		}
	}
	return diffs
}

// PlugDrift lists the NICs of a domain that are not plugged in where their networks specify.
func PlugDrift(d *observed.Domain, in *state.Instance, networks map[spec.Address]*spec.Network, h *spec.Host) []string {
	var all []string
	for _, nic := range in.NICs {
		want, known := WantedPlug(networks[nic.Network], h)
		if was, seen := ActualPlug(d.MACs, d.Plugs, nic.MAC); known && seen && was != want && !was.IsNeutrons() {
			is, should := DescribePlugs(was, want)
			all = append(all, fmt.Sprintf("%s is plugged into %s, not %s", nic.Name, is, should))
		}
	}
	return all
}

// WantedPlug returns where a NIC of a network is to be plugged in on a host, or false if the spec does not determine
// that.
func WantedPlug(n *spec.Network, h *spec.Host) (observed.Plug, bool) {
	switch {
	case n == nil:
		return observed.Plug{}, false
	case n.LibvirtNetwork != "":
		return observed.Plug{Kind: "libvirt", Source: n.LibvirtNetwork}, true
	case n.Macvtap != "":
		return observed.Plug{Kind: "macvtap", Source: n.Macvtap, Mode: n.Mode()}, true
	}
	plug := observed.Plug{Kind: "bridge", Source: n.Bridge}
	if n.OpenVSwitch {
		plug.Kind = "openvswitch"
	}
	if plug.Source == "" && h != nil {
		plug.Source = h.BridgeMappings[n.PhysicalNetwork]
	}
	return plug, plug.Source != ""
}

// DescribePlugs names two different plugs, with as much detail as tells them apart.
func DescribePlugs(a, b observed.Plug) (string, string) {
	if a.Source != b.Source {
		return cmp.Or(a.Source, "something else"), b.Source
	}
	return a.Source + " (" + cmp.Or(a.Mode, a.Kind) + ")", b.Source + " (" + cmp.Or(b.Mode, b.Kind) + ")"
}

// ActualPlug returns where the NIC with a MAC address is plugged in, or false if that was not observed.
func ActualPlug(macs []string, plugs []observed.Plug, mac string) (observed.Plug, bool) {
	i := slices.IndexFunc(macs, func(m string) bool { return strings.EqualFold(m, mac) })
	if i < 0 || i >= len(plugs) {
		return observed.Plug{}, false
	}
	return plugs[i], true
}

// ForeignDomains returns the names of the domains on a host that do not carry this cluster's stamp.
func ForeignDomains(st state.State, seen *observed.Host) []string {
	if seen == nil || !seen.Reachable {
		return nil
	}
	var names []string
	for i := range seen.Domains {
		d := &seen.Domains[i]
		if d.Cluster == st.ClusterID && d.Cluster != "" {
			continue
		}
		name := strconv.QuoteToGraphic(d.Name)
		if name == `"`+d.Name+`"` { // The name is untrusted, so it stays quoted if it needs escapes.
			name = d.Name
		}
		names = append(names, name)
	}
	return names
}
