package libvirt

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/distro"
)

// capabilities is the part of the host's capabilities XML that the driver uses.
type capabilities struct {
	text string // the whole document
	Host struct {
		UUID string `xml:"uuid"`
		CPU  struct {
			Arch   string `xml:"arch"`
			Model  string `xml:"model"`
			Vendor string `xml:"vendor"`
		} `xml:"cpu"`
	} `xml:"host"`
	Guests []struct {
		OSType string `xml:"os_type"`
		Arch   struct {
			Name     string    `xml:"name,attr"`
			Machines []machine `xml:"machine"`
			Domains  []struct {
				Type string `xml:"type,attr"`
			} `xml:"domain"`
		} `xml:"arch"`
	} `xml:"guest"`
}

type machine struct {
	Canonical string `xml:"canonical,attr"`
	Name      string `xml:",chardata"`
}

// domainCapabilities is the part of libvirt's domain capabilities XML that the driver uses.
type domainCapabilities struct {
	text    string // the whole document
	Machine string `xml:"machine"`
	CPU     struct {
		Modes []cpuMode `xml:"mode"`
	} `xml:"cpu"`
	Graphics []string `xml:"devices>graphics>enum>value"` // the supported types of display
}

type cpuMode struct {
	Name      string `xml:"name,attr"`
	Supported string `xml:"supported,attr"`
	Model     struct {
		Name string `xml:",chardata"`
	} `xml:"model"`
	Inner string `xml:",innerxml"`
}

// defaultMachine is the machine type that new guests of an architecture get.
func defaultMachine(arch string) string {
	switch arch {
	case "x86_64":
		return "q35"
	case "aarch64", "riscv64":
		return "virt"
	}
	return ""
}

// HostInfo implements hypervisor.Facts. CPU is empty on a host without KVM. LockManager is always empty, because
// libvirt's protocol doesn't expose it.
func (h *host) HostInfo(ctx context.Context) (hypervisor.HostInfo, error) {
	info, err := h.readHostInfo(ctx)
	return info, h.failRead("read host information", err)
}

func (h *host) readHostInfo(ctx context.Context) (hypervisor.HostInfo, error) {
	caps, err := h.readCapabilities(ctx)
	if err != nil {
		return hypervisor.HostInfo{}, err
	}
	info := hypervisor.HostInfo{UUID: caps.Host.UUID, Arch: caps.Host.CPU.Arch, CPUModel: caps.Host.CPU.Model}
	info.System = distro.Detect(caps.text, "")
	if err := h.readNode(ctx, &info); err != nil {
		return info, err
	}
	if err := h.readVersions(ctx, &info); err != nil {
		return info, err
	}
	info.Capabilities = map[string]string{
		"arch":               info.Arch,
		"hypervisor_type":    info.HypervisorType,
		"hypervisor_version": fmt.Sprint(info.HypervisorVersion),
		"cpu_vendor":         caps.Host.CPU.Vendor,
	}
	err = h.readVirtTypes(ctx, caps, &info)
	info.Capabilities["cpu_model"] = info.CPUModel
	return info, err
}

func (h *host) readCapabilities(ctx context.Context) (capabilities, error) {
	var caps capabilities
	text, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) { return rpc.ConnectGetCapabilities() })
	if err != nil {
		return caps, err
	}
	caps.text = text
	if err := xml.Unmarshal([]byte(text), &caps); err != nil {
		return caps, fmt.Errorf("capabilities: %w", err)
	}
	return caps, nil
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
	stats, err := h.readMemoryStats(ctx)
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

// readVirtTypes determines which virtualisation types work. /dev/kvm may exist and still be unusable, so a type counts
// only if libvirt can return its domain capabilities. Target.VirtType restricts the result to that type. The best
// type also determines the machine type, the CPU and the capability spice.
func (h *host) readVirtTypes(ctx context.Context, caps capabilities, info *hypervisor.HostInfo) error {
	alias := defaultMachine(info.Arch)
	for _, kind := range []string{"kvm", "qemu"} {
		if h.virtType != "" && kind != h.virtType || !caps.supports(info.Arch, kind) {
			continue
		}
		dom, err := h.readDomainCapabilities(ctx, info.Arch, alias, kind)
		if err != nil {
			if libvirtErr := new(golibvirt.Error); !errors.As(err, libvirtErr) {
				return err
			}
			continue
		}
		if len(info.VirtTypes) == 0 {
			info.Machine = dom.Machine
			info.System = distro.Detect(caps.text, dom.text)
			if len(dom.Graphics) > 0 {
				info.Capabilities["spice"] = strconv.FormatBool(slices.Contains(dom.Graphics, "spice"))
			}
			if kind == "kvm" {
				info.CPU, info.CPUModel = dom.hostModel(), cmp.Or(dom.hostModelName(), info.CPUModel)
			}
		}
		info.VirtTypes = append(info.VirtTypes, kind)
	}
	return nil
}

// supports reports whether guests of that architecture and virtualisation type are announced.
func (c capabilities) supports(arch, kind string) bool {
	for _, guest := range c.Guests {
		if guest.OSType != "hvm" || guest.Arch.Name != arch {
			continue
		}
		for _, dom := range guest.Arch.Domains {
			if dom.Type == kind {
				return true
			}
		}
	}
	return false
}

func (h *host) readDomainCapabilities(ctx context.Context, arch, machine, kind string) (domainCapabilities, error) {
	var caps domainCapabilities
	text, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) {
		return rpc.ConnectGetDomainCapabilities(nil, optString(arch), optString(machine), optString(kind), 0)
	})
	if err != nil {
		return caps, err
	}
	caps.text = text
	if err := xml.Unmarshal([]byte(text), &caps); err != nil {
		return caps, fmt.Errorf("domain capabilities: %w", err)
	}
	return caps, nil
}

func optString(text string) golibvirt.OptString {
	if text == "" {
		return nil
	}
	return golibvirt.OptString{text}
}

func (d domainCapabilities) hostModelMode() (cpuMode, bool) {
	i := slices.IndexFunc(d.CPU.Modes, func(m cpuMode) bool { return m.Name == "host-model" && m.Supported == "yes" })
	if i < 0 {
		return cpuMode{}, false
	}
	return d.CPU.Modes[i], true
}

func (d domainCapabilities) hostModelName() string {
	mode, _ := d.hostModelMode()
	return strings.TrimSpace(mode.Model.Name)
}

// hostModel returns the host-model CPU as a definition that is usable for a guest and for BaselineCPU, or "" if the
// host has none.
func (d domainCapabilities) hostModel() string {
	mode, ok := d.hostModelMode()
	if !ok {
		return ""
	}
	var lines []string
	for line := range strings.Lines(mode.Inner) {
		if line = strings.TrimSpace(line); line != "" {
			lines = append(lines, line)
		}
	}
	return `<cpu mode="custom" match="exact">` + strings.Join(lines, "") + `</cpu>`
}

// BaselineCPU implements hypervisor.Facts. If any of the CPUs is empty because its host emulates, the result is empty
// too. Guests then get QEMU's maximum emulated CPU, which is the same on every host.
func (h *host) BaselineCPU(ctx context.Context, cpus []string) (string, error) {
	const action = "compute a common CPU"
	if len(cpus) == 0 || slices.Contains(cpus, "") {
		return "", nil
	}
	info, err := h.readHostInfo(ctx)
	if err != nil {
		return "", h.failRead(action, err)
	}
	if len(info.VirtTypes) == 0 {
		return "", h.failAs(action, hypervisor.ErrUnsupported, "the host can run no guests")
	}
	text, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) {
		return rpc.ConnectBaselineHypervisorCPU(nil, optString(info.Arch), optString(info.Machine),
			optString(info.VirtTypes[0]),
			cpus, uint32(golibvirt.ConnectBaselineCPUMigratable))
	})
	return text, h.failRead(action, err)
}
