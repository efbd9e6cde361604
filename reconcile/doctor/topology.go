package doctor

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/distro"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

// checkTopology checks the CPUs, huge pages and PCI devices of a host in a fleet that assigns them.
func (c *checker) checkTopology(ctx context.Context, s *spec.Host) []planner.Check {
	if inv := c.inventory(s.Address); s.Hardware.IsZero() && (inv == nil || inv.Topology == nil) {
		return nil
	}
	t := c.info(s).Topology
	h, err := c.hosts.Connect(ctx, s)
	surveyor, ok := hypervisor.As[hypervisor.HardwareSurveyor](h)
	if err != nil || !ok || t == nil {
		return []planner.Check{newCheck(s, "topology", planner.CheckFailed, "libvirt reports no NUMA cells",
			"virsh capabilities")}
	}
	ctx, cancel := context.WithTimeout(ctx, hypervisor.Allow(h, 4*c.Timeout))
	defer cancel()
	return slices.Concat(checkCPUSets(s, t), c.checkIntruders(ctx, s, h), checkReservedPages(s, t),
		c.checkHugePages(ctx, s, surveyor, t), c.checkDevices(ctx, s, surveyor))
}

func checkCPUSets(s *spec.Host, t *hardware.Topology) []planner.Check {
	var online hardware.CPUSet
	for _, cell := range t.Cells {
		online = online.Union(slices.Concat(cell.Cores...))
	}
	named := s.Hardware.DedicatedSet.Union(s.Hardware.SharedSet)
	if len(named) == 0 {
		return nil
	}
	if absent := named.Without(online); len(absent) > 0 {
		return []planner.Check{newCheck(s, "cpu sets", planner.CheckFailed,
			fmt.Sprintf("the CPUs %s are absent or offline; the host has %s", absent, online),
			"correct cpu_dedicated_set and cpu_shared_set in the host block")}
	}
	offer := hardware.NewOffer(t, s.Hardware)
	return []planner.Check{newCheck(s, "cpu sets", planner.CheckOK,
		fmt.Sprintf("%d dedicated, %d shared", len(offer.Dedicated), len(offer.Shared)), "")}
}

// checkIntruders warns of guests that float over the dedicated CPUs, and so take time from pinned ones.
func (c *checker) checkIntruders(ctx context.Context, s *spec.Host, h hypervisor.Domains) []planner.Check {
	const name = "dedicated cpus"
	if len(s.Hardware.DedicatedSet) == 0 {
		return nil
	}
	domains, err := h.ListDomains(ctx)
	if err != nil {
		return []planner.Check{c.unlessUnanswered(err, newCheck(s, name, planner.CheckWarning, err.Error(), ""))}
	}
	domains = slices.DeleteFunc(domains, func(d hypervisor.Domain) bool {
		b := d.Binding
		return !d.Power.Active() ||
			b != nil && b.CPUs != nil && len(b.CPUs.Without(b.Pinned).Intersect(s.Hardware.DedicatedSet)) == 0
	})
	if len(domains) == 0 {
		return nil
	}
	return []planner.Check{newCheck(s, name, planner.CheckWarning,
		phrase.AndMore(domains[0].Name, len(domains)-1)+" may run on them too",
		"`novaplan apply`\nconfine adopted and foreign domains to cpu_shared_set with <vcpu cpuset=...> in "+
			"`virsh edit`")}
}

func checkReservedPages(s *spec.Host, t *hardware.Topology) (checks []planner.Check) {
	for _, r := range s.Hardware.ReservedPages {
		if !slices.ContainsFunc(t.Cells, func(cell hardware.Cell) bool {
			return cell.ID == r.Cell && slices.ContainsFunc(cell.Pages, func(p hardware.PagePool) bool {
				return p.SizeKiB == r.SizeKiB && p.Total >= int64(r.Count)
			})
		}) {
			checks = append(checks, newCheck(s, "reserved pages", planner.CheckWarning,
				fmt.Sprintf("node %d has fewer than %d pages of %d KiB", r.Cell, r.Count, r.SizeKiB),
				"correct reserved_huge_pages in the host block, or hugepages= on the kernel's command line"))
		}
	}
	return checks
}

// checkHugePages checks that libvirt can use each size of which the host has pages.
func (c *checker) checkHugePages(
	ctx context.Context, s *spec.Host, h hypervisor.HardwareSurveyor, t *hardware.Topology,
) (checks []planner.Check) {
	totals := map[int64]int64{}
	for _, cell := range t.Cells {
		for _, pool := range cell.Pages[1:] {
			totals[pool.SizeKiB] += pool.Total
		}
	}
	for _, size := range slices.Sorted(maps.Keys(totals)) {
		if totals[size] == 0 {
			continue
		}
		check := newCheck(s, "huge pages", planner.CheckOK, fmt.Sprintf("%d of %d KiB", totals[size], size), "")
		if fault, err := h.CheckHugePages(ctx, size); err != nil {
			check.Detail += "; hugetlbfs could not be checked"
			check = c.unlessUnanswered(err, check)
		} else if fault != "" {
			check.Status, check.Detail = planner.CheckFailed, check.Detail+" are unusable: "+fault
			check.Fix = fmt.Sprintf("echo 'none /dev/hugepages%[1]dK hugetlbfs pagesize=%[1]dK,X-mount.mkdir' >>/etc/fstab"+
				"\nmount /dev/hugepages%[1]dK && %s", size, c.advice(s).Restart(distro.Driver(hypervisor.SubdriverQEMU)))
		}
		checks = append(checks, check)
	}
	return checks
}

// checkDevices checks that each device_spec matches devices that can be passed through.
func (c *checker) checkDevices(ctx context.Context, s *spec.Host, h hypervisor.HardwareSurveyor) []planner.Check {
	if len(s.Hardware.DeviceSpecs) == 0 {
		return nil
	}
	all, err := h.ListDevices(ctx)
	if hypervisor.FailedSubdriver(err) != "" {
		return nil // See checkDrivers.
	} else if err != nil {
		return []planner.Check{c.unlessUnanswered(err, newCheck(s, "device_spec", planner.CheckFailed, err.Error(), ""))}
	}
	var checks []planner.Check
	for i := range s.Hardware.DeviceSpecs {
		status, detail, fix := judgeDevices(hardware.Config{DeviceSpecs: s.Hardware.DeviceSpecs[i : i+1]}, all)
		checks = append(checks, newCheck(s, fmt.Sprint("device_spec ", i+1), status, detail, fix))
	}
	return checks
}

func judgeDevices(config hardware.Config, all []hardware.Device) (_ planner.CheckStatus, detail, fix string) {
	listed := slices.DeleteFunc(slices.Clone(all), func(d hardware.Device) bool { return !config.Lists(d) })
	if len(listed) == 0 {
		return planner.CheckFailed, "it matches no PCI device", "lspci -Dnn"
	}
	for _, d := range listed {
		if d.IOMMUGroup == hardware.Unknown {
			return planner.CheckFailed, d.Address + " is behind no IOMMU",
				"switch on VT-d or AMD-Vi in the firmware; on Intel, boot with intel_iommu=on"
		}
		var others []string
		for _, other := range all {
			if other.IOMMUGroup == d.IOMMUGroup && other.Address != d.Address {
				others = append(others, other.Address)
			}
		}
		if len(others) > 0 {
			return planner.CheckWarning,
				d.Address + " shares its IOMMU group with " + strings.Join(others, ", ") + ", which the host must not use",
				"ask for the whole group in the flavor, or bind the rest to vfio-pci"
		}
	}
	return planner.CheckOK, phrase.AndMore(listed[0].Address, len(listed)-1), ""
}
