package libvirt

import (
	"context"
	"errors"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/distro"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/capsxml"
)

// HostInfo implements hypervisor.Facts. CPU is empty on a host without KVM. LockManager is always empty, because
// libvirt's protocol doesn't expose it.
func (h *host) HostInfo(ctx context.Context) (hypervisor.HostInfo, error) {
	info, err := h.info.get(ctx, h, h.readHostInfo)
	return info, h.failRead("read host information", err)
}

func (h *host) readHostInfo(ctx context.Context) (hypervisor.HostInfo, error) {
	caps, err := h.readCapabilities(ctx)
	if err != nil {
		return hypervisor.HostInfo{}, err
	}
	info := hypervisor.HostInfo{UUID: caps.UUID, Arch: caps.Arch, Topology: caps.Topology()}
	var dom capsxml.Domain
	err = together(
		func() error { return h.readNode(ctx, &info) },
		func() error { return h.readVersions(ctx, &info) },
		func() (err error) {
			dom, err = h.readVirtTypes(ctx, caps, &info)
			return err
		})
	if err != nil {
		return info, err
	}
	info.System = distro.Detect(caps.Text, dom.Text)
	platform := capsxml.Describe(caps, dom, &info)
	if err := h.addCPUFeatures(ctx, &platform, &info); err != nil {
		return info, err
	}
	h.platform.Store(&platform)
	return info, nil
}

// readPlatform returns the host's capabilities for guests. Every observation renews it, so it seldom has to be read
// here.
func (h *host) readPlatform(ctx context.Context) (*capsxml.Platform, error) {
	if p := h.platform.Load(); p != nil {
		return p, nil
	}
	_, err := h.readHostInfo(ctx)
	return h.platform.Load(), err
}

func (h *host) readCapabilities(ctx context.Context) (capsxml.Host, error) {
	text, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) { return rpc.ConnectGetCapabilities() })
	if err != nil {
		return capsxml.Host{}, err
	}
	return capsxml.ParseHost(text)
}

func (h *host) readNode(ctx context.Context, info *hypervisor.HostInfo) error {
	type node struct {
		memoryKiB uint64
		cpus      int32
	}
	seen, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (node, error) {
		_, memory, cpus, _, _, _, _, _, err := rpc.NodeGetInfo()
		return node{memory, cpus}, err
	})
	if err != nil {
		return err
	}
	info.CPUs, info.MemoryMiB = int(seen.cpus), int64(seen.memoryKiB>>10)
	if total, err := h.readTotalMemory(ctx); err == nil && total > 0 {
		info.MemoryMiB = total >> 10
	}
	info.Hostname, err = query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) { return rpc.ConnectGetHostname() })
	return err
}

// readTotalMemory returns the kernel's MemTotal in KiB. NodeGetInfo sums the NUMA cells instead, which omits hot-added
// memory and fluctuates while memory is being added.
func (h *host) readTotalMemory(ctx context.Context) (int64, error) {
	stats, err := query(ctx, h, readMemoryStats)
	return int64(stats[golibvirt.NodeMemoryStatsTotal]), err
}

func (h *host) readVersions(ctx context.Context, info *hypervisor.HostInfo) error {
	lib, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (uint64, error) { return rpc.ConnectGetLibVersion() })
	if err != nil {
		return err
	}
	qemu, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (uint64, error) { return rpc.ConnectGetVersion() })
	if err != nil {
		return err
	}
	kind, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) { return rpc.ConnectGetType() })
	info.LibvirtVersion, info.HypervisorVersion, info.HypervisorType = int(lib), int(qemu), kind
	return err
}

// readVirtTypes lists the virtualisation types that the host announces, and returns the domain capabilities of the best
// one. Target.VirtType restricts the list to that type. A faulty KVM stays in the list, because guests must not be
// emulated without anybody asking for it; ProbeKVM finds the fault.
func (h *host) readVirtTypes(
	ctx context.Context, caps capsxml.Host, info *hypervisor.HostInfo,
) (capsxml.Domain, error) {
	for _, kind := range []string{"kvm", "qemu"} {
		if (h.virtType == "" || kind == h.virtType) && caps.Supports(kind) {
			info.VirtTypes = append(info.VirtTypes, kind)
		}
	}
	if len(info.VirtTypes) == 0 {
		return capsxml.Domain{}, nil
	}
	best := capsxml.Domain{VirtType: info.VirtTypes[0], Arch: caps.Arch, Machine: caps.DefaultMachine()}
	text, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) {
		return rpc.ConnectGetDomainCapabilities(nil, optString(best.Arch), optString(best.Machine),
			optString(best.VirtType), 0)
	})
	switch {
	case err == nil:
		return capsxml.ParseDomain(text)
	case !errors.As(err, new(golibvirt.Error)):
		return best, err
	case best.VirtType == "qemu":
		info.VirtTypes = nil
	}
	return best, nil
}

func optString(text string) golibvirt.OptString {
	if text == "" {
		return nil
	}
	return golibvirt.OptString{text}
}
