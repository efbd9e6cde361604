package firstspec

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/reconcile/observe/discover"
	"github.com/novaplan/novaplan/spec"
)

// dnsName returns the labels of the host name in a host's URI, or else of the name that the host reports.
func dnsName(h *discover.Host) []string {
	name := h.Info.Hostname
	if uri, err := url.Parse(h.Target.URI); err == nil && uri.Hostname() != "" {
		if _, err := netip.ParseAddr(uri.Hostname()); err != nil && !strings.HasPrefix(name, uri.Hostname()+".") {
			name = uri.Hostname()
		}
	}
	return strings.Split(name, ".")
}

// zonesByName finds zones in names like kvm1.fra.example.org and kvm2.ams.example.org.
func zonesByName(hosts []*discover.Host) map[string]string {
	zones := map[string]string{}
	for _, h := range hosts {
		name := dnsName(h)
		if len(name) < 3 || !slices.Equal(name[2:], dnsName(hosts[0])[2:]) {
			return nil
		}
		zones[h.Target.Name] = name[1]
	}
	if len(slices.Compact(slices.Sorted(maps.Values(zones)))) < 2 {
		return nil
	}
	return zones
}

func (w *writer) writeHosts(zones map[string]string) {
	t, origin := &w.hosts, "from -zone"
	t.comment("What `novaplan init` found on the hosts. This file is yours now: init never writes to it again.")
	t.linef("")
	if len(zones) == 0 {
		zones, origin = zonesByName(w.fleet.Hosts), "from the hosts' DNS names"
	}
	addresses := map[string]spec.Address{}
	for _, name := range slices.Compact(slices.Sorted(maps.Values(zones))) {
		addresses[name] = w.labels.take("zone", name)
		t.linef("%s}%s", header(addresses[name]), remark(origin))
	}
	ratios := fitDiskRatios(w.fleet)
	for i, h := range w.fleet.Hosts {
		address := w.labels.take("host", dnsName(h)[0])
		w.spec.Hosts = append(w.spec.Hosts, spec.Host{Address: address, Name: address.Label()})
		if i > 0 || len(zones) > 0 {
			t.linef("")
		}
		writeHost(t, h, &spec.Host{Address: address, Zone: addresses[zones[h.Target.Name]]}, ratios[i])
	}
}

func writeHost(t *text, h *discover.Host, block *spec.Host, ratio diskRatio) {
	if h.Info.Hostname != "" { // A simulated host isn't looked at.
		t.comment(describeHost(h))
	}
	t.linef("%s\nuri = %s", header(block.Address), quote(h.Target.URI))
	if block.Zone != "" {
		t.linef("zone = %s", block.Zone)
	}
	t.linef(`mode = "active" # "drain" moves its guests away`)
	if h.NovaComputeOff {
		t.linef("\nnova_compute_off = true%s", remark("from -nova-compute-off"))
	}
	if block.VirtType != "" {
		t.linef("\nvirt_type = %s%s", quote(block.VirtType), remark("as on the other hosts"))
	}
	if len(block.BridgeMappings) > 0 {
		t.linef("\nbridge_mappings = {%s", remark("as on other hosts"))
		for _, network := range slices.Sorted(maps.Keys(block.BridgeMappings)) {
			t.linef("%s = %s", quote(network), quote(block.BridgeMappings[network]))
		}
		t.linef("}")
	}
	writeMemoryLimits(t, h)
	ratio.write(t)
	t.linef("}")
}

// writeMemoryLimits keeps new guests from using up a host's memory, as the language's defaults would let them. The
// guests that are there always fit.
func writeMemoryLimits(t *text, h *discover.Host) {
	total := h.Info.MemoryMiB
	reserved := min(max((total/16+512)&^1023, 1<<10), 16<<10, total/4)
	if reserved <= 0 {
		return
	}
	var promised int64
	for _, g := range h.Guests {
		memory := g.Domain.MemoryMiB
		if next := g.Domain.Next; next != nil {
			memory = max(memory, next.MemoryMiB)
		}
		promised += memory
	}
	ratio, why := 1.0, "no overcommit: a host that runs out of memory kills a guest"
	if promised > total-reserved {
		ratio = float64(100*promised/(total-reserved)+1) / 100
		why = "its guests have " + render.MiB(promised) + " already, running or not; 1 is safe"
	}
	t.linef("\nreserved_host_memory = %s%s", quote(spec.MiB(reserved).Written()),
		remark("for the host itself and QEMU's overhead"))
	t.linef("ram_allocation_ratio = %g%s", ratio, remark(why))
}

func describeHost(h *discover.Host) string {
	version := func(n int) string { return fmt.Sprintf("%d.%d", n/1e6, n/1e3%1e3) }
	info, kvm := h.Info, "with KVM"
	if !slices.Contains(info.VirtTypes, "kvm") {
		kvm = "without KVM, so its guests are emulated"
	}
	return fmt.Sprintf("%s reports %s (%s), %s of memory, libvirt %s and QEMU %s %s.", info.Hostname,
		render.Count(info.CPUs, "CPU"), cmp.Or(info.CPUModel, info.Arch), render.MiB(info.MemoryMiB),
		version(info.LibvirtVersion), version(info.HypervisorVersion), kvm)
}
