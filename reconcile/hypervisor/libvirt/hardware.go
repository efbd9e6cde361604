package libvirt

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/capsxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/spec/hardware"
)

var _ hypervisor.HardwareSurveyor = (*host)(nil)

// ListDevices implements hypervisor.HardwareSurveyor.
func (h *host) ListDevices(ctx context.Context) ([]hardware.Device, error) {
	devices, err := h.devices.get(ctx, h, h.listDevices)
	return devices, h.failRead("list PCI devices", err)
}

func (h *host) listDevices(ctx context.Context) (devices []hardware.Device, _ error) {
	listed, err := query(ctx, h, func(rpc *golibvirt.Libvirt) ([]golibvirt.NodeDevice, error) {
		listed, _, err := rpc.ConnectListAllNodeDevices(1, uint32(golibvirt.ConnectListNodeDevicesCapPciDev))
		return listed, err
	})
	if err != nil {
		return nil, err
	}
	found := make([]*hardware.Device, len(listed))
	err = runConcurrently(len(listed), callSlots, func(i int) error {
		text, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) {
			return rpc.NodeDeviceGetXMLDesc(listed[i].Name, 0)
		})
		if hasErrorCode(err, golibvirt.ErrNoNodeDevice) {
			return nil // It has gone since it was listed.
		}
		if err == nil {
			found[i], err = capsxml.ParseDevice(text)
		}
		return err
	})
	for _, d := range found {
		if d != nil {
			devices = append(devices, *d)
		}
	}
	slices.SortFunc(devices, func(a, b hardware.Device) int { return cmp.Compare(a.Address, b.Address) })
	return devices, err
}

// CheckHugePages implements hypervisor.HardwareSurveyor. libvirt doesn't list the mounts of hugetlbfs that it knows,
// but needs one to compose QEMU's command line. A refusal counts only if the same domain passes without huge pages.
// The domain has a NUMA cell, as guests with huge pages do: libvirt 7.0 accepts an absent size otherwise.
func (h *host) CheckHugePages(ctx context.Context, sizeKiB int64) (string, error) {
	compose := func(backing string) error {
		_, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) {
			return rpc.ConnectDomainXMLToNative("qemu-argv", fmt.Sprintf(`<domain type="qemu"><name>np-pages</name>`+
				`<memory>%d</memory>%s<os><type>hvm</type></os>`+
				`<cpu><numa><cell cpus="0" memory="%[1]d"/></numa></cpu></domain>`, 16*sizeKiB, backing), 0)
		})
		return err
	}
	err := compose(fmt.Sprintf(`<memoryBacking><hugepages><page size="%d"/></hugepages></memoryBacking>`, sizeKiB))
	if refusal, refused := reply.From(err); refused {
		if err = compose(""); err == nil {
			return refusal.Message, nil
		}
	}
	return "", h.failRead("check huge pages", err)
}

// ConfineDomain implements hypervisor.Domains. It includes the vCPUs that may be hot-plugged. The vCPUs come last,
// because a domain's binding shows only those, and must not hide a call that was interrupted.
func (h *host) ConfineDomain(ctx context.Context, id string, cpus hardware.CPUSet) error {
	var bitmap []byte
	for _, cpu := range cpus {
		bitmap = append(bitmap, make([]byte, cpu/8+1-len(bitmap))...)
		bitmap[cpu/8] |= 1 << (cpu % 8)
	}
	return h.changeDomain(ctx, "confine", id, func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		vcpus, err := rpc.DomainGetVcpusFlags(dom, uint32(golibvirt.DomainVCPULive|golibvirt.DomainVCPUMaximum))
		if err == nil {
			err = rpc.DomainPinEmulator(dom, bitmap, golibvirt.DomainAffectLive)
		}
		for vcpu := int32(0); vcpu < vcpus && err == nil; vcpu++ {
			err = rpc.DomainPinVcpuFlags(dom, uint32(vcpu), bitmap, uint32(golibvirt.DomainAffectLive))
		}
		return err
	})
}
