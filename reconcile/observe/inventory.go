package observe

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// readInventory fills in the host's hardware, capabilities and networks. Overrides from the spec aren't applied here;
// state.Limits and the planner apply them, once.
func (ob Observer) readInventory(
	ctx context.Context, h *spec.Host, conn hypervisor.Host, info hypervisor.HostInfo, o *observed.Host,
) error {
	inv := &o.Inventory
	inv.UUID, inv.Hostname, inv.Arch = info.UUID, info.Hostname, info.Arch
	inv.VCPUs, inv.MemoryMiB = info.CPUs, info.MemoryMiB
	inv.VirtTypes, inv.Machine, inv.CPU = info.VirtTypes, info.Machine, info.CPU
	inv.Capabilities = capabilitiesOf(info)
	inv.Verdict = unusableReason(h, info)
	survey, err := hypervisor.SurveyNetworks(hypervisor.WithMaxAge(ctx, ob.FactsAge), conn)
	if err != nil {
		return err
	}
	o.Gaps.UnlistedBridges, o.Devices = survey.UnlistedBridges, ob.withSwitches(ctx, h, conn, survey.Devices)
	o.Gaps.NoNetworks = slices.Contains(survey.Unavailable, hypervisor.SubdriverNetwork)
	o.Gaps.NoFilters = slices.Contains(survey.Unavailable, hypervisor.SubdriverNWFilter)
	for _, n := range survey.Networks {
		switch {
		case n.Kind == hypervisor.NetworkBridge:
			inv.Bridges = append(inv.Bridges, n.Name)
		case n.Kind == hypervisor.NetworkLibvirt && n.Active:
			inv.Networks = append(inv.Networks, n.Name)
		}
		if lapse, ok := LapseOf(n); ok {
			o.LapsingNetworks = append(o.LapsingNetworks, lapse)
		}
	}
	o.MTUs = survey.MTUs
	for _, link := range survey.Links {
		o.Links = append(o.Links, observed.Link(link))
	}
	slices.Sort(inv.Bridges)
	slices.Sort(inv.Networks)
	if recorded := ob.Recorded(h.Address); recorded != nil {
		inv.Version = recorded.Version
	}
	return nil
}

// PeekPool returns the size of a pool. It avoids creating the pool if the driver is a PoolPeeker.
func PeekPool(ctx context.Context, h hypervisor.Storage, pool hypervisor.Pool) (hypervisor.PoolInfo, error) {
	if p, ok := hypervisor.As[PoolPeeker](h); ok {
		return p.PeekPool(ctx, pool)
	}
	return h.EnsurePool(ctx, pool)
}

// capabilitiesOf returns the values that compute_capabilities and image_properties filter on, under Nova's names.
func capabilitiesOf(info hypervisor.HostInfo) map[string]string {
	c := map[string]string{}
	set := func(key, value string) {
		if value != "" {
			c[key] = value
		}
	}
	set("arch", info.Arch)
	set("cpu_model", info.CPUModel)
	set("hypervisor_type", info.HypervisorType)
	set("hypervisor_hostname", info.Hostname)
	if info.HypervisorVersion > 0 {
		set("hypervisor_version", strconv.Itoa(info.HypervisorVersion))
	}
	if info.LibvirtVersion > 0 {
		set("libvirt_version", strconv.Itoa(info.LibvirtVersion))
	}
	set("virt_types", strings.Join(info.VirtTypes, ","))
	maps.Copy(c, info.Capabilities)
	return c
}

// unusableReason returns the reason why no guest can run on the host, or "" if guests can.
func unusableReason(h *spec.Host, info hypervisor.HostInfo) string {
	switch {
	case len(info.VirtTypes) == 0:
		return "neither kvm nor qemu is usable there"
	case h.VirtType != "" && !slices.Contains(info.VirtTypes, h.VirtType):
		return fmt.Sprintf("virt_type = %q is not usable there, only %s",
			h.VirtType, strings.Join(info.VirtTypes, ", "))
	}
	return ""
}

// HostChanged reports whether the observation of a reachable host differs from the record.
func HostChanged(recorded *state.Host, name string, seen *observed.Host) bool {
	if recorded == nil || recorded.Inventory.Version == 0 {
		return true
	}
	a, b := recorded.Inventory, seen.Inventory
	return recorded.Gone || recorded.Name != name || recorded.Claimed != seen.Claimed ||
		a.UUID != b.UUID || a.Hostname != b.Hostname || a.VCPUs != b.VCPUs || a.MemoryMiB != b.MemoryMiB ||
		a.Arch != b.Arch || a.Machine != b.Machine || a.CPU != b.CPU || a.Foreign != b.Foreign ||
		a.Owner != b.Owner || a.Verdict != b.Verdict || !slices.Equal(a.Pools, b.Pools) ||
		!slices.Equal(a.VirtTypes, b.VirtTypes) || !slices.Equal(a.Bridges, b.Bridges) ||
		!slices.Equal(a.Networks, b.Networks) || !maps.Equal(a.Capabilities, b.Capabilities) ||
		!reflect.DeepEqual(a.Topology, b.Topology)
}
