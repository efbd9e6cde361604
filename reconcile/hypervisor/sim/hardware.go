package sim

import (
	"context"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec/hardware"
)

var _ hypervisor.HardwareSurveyor = (*conn)(nil)

// topology returns the host's cells and devices, which follow from its target.
func (h *host) topology() *hardware.Topology {
	if t := &h.target; h.simulated == nil {
		h.simulated = hardware.Simulate(t.VCPUs, t.MemoryMiB, t.Shape, hardware.Config{DeviceSpecs: t.Devices})
	}
	return h.simulated
}

// ListDevices returns the devices of the host's target.
func (c *conn) ListDevices(ctx context.Context) ([]hardware.Device, error) {
	return call(ctx, c, "ListDevices", func(*txn) ([]hardware.Device, error) { return c.host.topology().Devices, nil })
}

// CheckHugePages finds a fault unless the host has pages of that size.
func (c *conn) CheckHugePages(ctx context.Context, sizeKiB int64) (string, error) {
	return call(ctx, c, "CheckHugePages", func(*txn) (string, error) {
		if poolMiB(c.host.topology().Cells[0], sizeKiB) == 0 {
			return fmt.Sprintf("no hugetlbfs is mounted for %d KiB", sizeKiB), nil
		}
		return "", nil
	})
}

func poolMiB(cell hardware.Cell, sizeKiB int64) int64 {
	for _, pool := range cell.Pages {
		if pool.SizeKiB == sizeKiB {
			return pool.Total * sizeKiB >> 10
		}
	}
	return 0
}

func bindingOf(def *hypervisor.Definition) *hypervisor.Binding {
	p := def.Pinning
	if p.Assignment == nil && p.Shared == nil {
		return nil
	}
	affinities := slices.Repeat([]hardware.CPUSet{p.Shared}, def.VCPUs)
	var pages []hypervisor.BoundPages
	if a := p.Assignment; p.HasCells() {
		for vcpu := range affinities {
			affinities[vcpu] = a.CPUsOf(vcpu)
		}
		for i, c := range a.Cells {
			if c.HugePageKiB != 0 {
				pages = append(pages, hypervisor.BoundPages{
					Cells: []int{c.HostCell}, SizeKiB: c.HugePageKiB, MemoryMiB: a.Needs.Cells[i].MemoryMiB,
				})
			}
		}
	}
	return hypervisor.NewBinding(affinities, pages, p.Devices())
}

// checkHardware refuses to start a guest whose CPUs, cells, pages or devices are absent, or whose pages or devices are
// in use. Like libvirt, it lets two guests pin the same CPU.
func (h *host) checkHardware(def *hypervisor.Definition) error {
	wanted := bindingOf(def)
	if wanted == nil {
		return nil
	}
	refuse := func(format string, args ...any) error {
		return fmt.Errorf("%w: %s %s", hypervisor.ErrRefused, h.name, fmt.Sprintf(format, args...))
	}
	t, used := h.topology(), h.usedHardware()
	if a := def.Pinning.Assignment; a != nil {
		wanted.CPUs = wanted.CPUs.Union(a.Emulator)
		for _, c := range a.Cells {
			if c.HostCell >= len(t.Cells) {
				return refuse("has no NUMA cell %d", c.HostCell)
			}
		}
	}
	if len(wanted.CPUs) > 0 && slices.Max(wanted.CPUs) >= h.target.VCPUs {
		return refuse("has no CPU %d", slices.Max(wanted.CPUs))
	}
	for _, p := range wanted.Pages {
		free := poolMiB(t.Cells[p.Cells[0]], p.SizeKiB)
		for _, other := range slices.Concat(used.Pages, wanted.Pages) {
			if other.Cells[0] == p.Cells[0] && other.SizeKiB == p.SizeKiB {
				free -= other.MemoryMiB
			}
		}
		if free < 0 {
			return refuse("has too few free pages of %d KiB in cell %d", p.SizeKiB, p.Cells[0])
		}
	}
	for _, address := range wanted.Devices {
		if slices.Contains(used.Devices, address) ||
			!slices.ContainsFunc(t.Devices, func(d hardware.Device) bool { return d.Address == address }) {
			return refuse("has no free PCI device %s", address)
		}
	}
	return nil
}

// usedHardware returns the pages and devices of the active domains.
func (h *host) usedHardware() (used hypervisor.Binding) {
	for _, d := range h.domains {
		if b := bindingOf(d.currentDef()); b != nil && d.Power.Active() {
			used.Pages, used.Devices = append(used.Pages, b.Pages...), append(used.Devices, b.Devices...)
		}
	}
	return used
}

// errHostDevices refuses to migrate or save a guest, because the state of a device can't be read.
var errHostDevices = fmt.Errorf("%w: it has PCI devices of its host", hypervisor.ErrRefused)

// checkIncomingHardware is checkHardware for a guest that arrives live with another pinning, or with its own if that is
// nil.
func (h *host) checkIncomingHardware(def hypervisor.Definition, pinning *hypervisor.Pinning) error {
	was := def.Pinning
	if pinning != nil {
		def.Pinning = *pinning
	}
	if len(was.Devices()) > 0 {
		return errHostDevices
	}
	if a := def.Pinning.Assignment; !was.Assignment.Asked().Equal(a.Asked()) || was.Assignment.HugeMiB() != a.HugeMiB() {
		return fmt.Errorf("%w: its NUMA cells and pages can't change while it runs", hypervisor.ErrRefused)
	}
	return h.checkHardware(&def)
}

// ConfineDomain replaces the shared CPUs of a running domain.
func (c *conn) ConfineDomain(ctx context.Context, uuid string, cpus hardware.CPUSet) error {
	return c.updateDomain(ctx, "ConfineDomain", uuid, func(_ *txn, d *domain) error {
		if err := d.requireGuest(); err != nil {
			return err
		}
		if len(cpus) == 0 || cpus[0] >= c.host.target.VCPUs || d.isMigrating() {
			return fmt.Errorf("%w: it can't be confined to the CPUs %s", hypervisor.ErrRefused, cpus)
		}
		live := cloneDefinition(*d.currentDef())
		live.Pinning.Shared, d.Live = cpus, &live
		return nil
	})
}
