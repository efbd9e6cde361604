package libvirt

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/capsxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/cpuxml"
	"github.com/novaplan/novaplan/spec"
)

// BaselineCPU implements hypervisor.Facts.
func (h *host) BaselineCPU(ctx context.Context, cpus []string) (string, error) {
	const action = "compute a common CPU"
	p, err := h.readPlatform(ctx)
	if err != nil {
		return "", h.failRead(action, err)
	}
	var known []string
	for _, text := range cpus {
		if text == "" {
			continue
		}
		cpu, err := cpuxml.Parse(text)
		switch {
		case err != nil:
			return "", h.failAs(action, hypervisor.ErrRefused, "%v", err)
		case cpu.Mode == cpuxml.Passthrough:
			return "", h.failAs(action, hypervisor.ErrUnsupported, "guests get the host's own processor")
		case cpu.Model == cpuxml.SmallestModel: // libvirt refuses the whole call if it doesn't know one feature.
			own, err := h.readCPUFeatures(ctx, p.CPU)
			if err != nil {
				return "", h.failRead(action, err)
			}
			cpu.Features = slices.DeleteFunc(cpu.Features, func(f cpuxml.Feature) bool {
				return !slices.Contains(own, f.Name)
			})
		}
		known = append(known, cpu.String())
	}
	if len(known) == 0 {
		return "", nil
	}
	common, err := h.queryCPU(ctx, func(rpc *golibvirt.Libvirt) (string, error) {
		return rpc.ConnectBaselineHypervisorCPU(nil, optString(p.Arch), optString(p.Machine), optString(p.VirtType),
			known, uint32(golibvirt.ConnectBaselineCPUMigratable))
	})
	if err != nil {
		return "", h.failRead(action, err)
	}
	return common.String(), nil
}

// ExpandCPU implements hypervisor.Facts.
func (h *host) ExpandCPU(ctx context.Context, text string) (string, error) {
	const action = "list the features of a CPU"
	cpu, err := cpuxml.Parse(text)
	if err != nil {
		return "", h.failAs(action, hypervisor.ErrRefused, "%v", err)
	}
	features, err := h.readCPUFeatures(ctx, cpu)
	if err != nil {
		return "", h.failRead(action, err)
	}
	return cpuxml.FromFeatures(cpu.Vendor, features).String(), nil
}

// addCPUFeatures notes the features that KVM can give an x86 guest. It asks the host only once for each CPU, and leaves
// them unknown if libvirt can't tell.
func (h *host) addCPUFeatures(ctx context.Context, p *capsxml.Platform, info *hypervisor.HostInfo) error {
	if info.CPU == "" || info.Arch != "x86_64" {
		return nil
	}
	if last := h.platform.Load(); last != nil && last.Features != "" && last.CPU.String() == info.CPU {
		p.Features = last.Features
	} else if features, err := h.readCPUFeatures(ctx, p.CPU); err == nil {
		p.Features = spec.FeaturesWithTraits(features)
	} else if !errors.As(err, new(golibvirt.Error)) {
		return err
	}
	info.Capabilities[spec.CapabilityCPUFeatures] = p.Features
	return nil
}

// readCPUFeatures returns all features of an x86 CPU, whether or not the host has them. libvirt must know its model.
func (h *host) readCPUFeatures(ctx context.Context, cpu cpuxml.CPU) ([]string, error) {
	model, err := h.expandHostCPU(ctx, cpuxml.HostXML(cpu.Model))
	return cpu.Enabled(model.Enabled(nil)), err
}

// expandHostCPU consults only libvirt's table of models and features, and fails for a name that the table lacks.
func (h *host) expandHostCPU(ctx context.Context, text string) (cpuxml.CPU, error) {
	return h.queryCPU(ctx, func(rpc *golibvirt.Libvirt) (string, error) {
		return rpc.ConnectBaselineCPU([]string{text}, golibvirt.ConnectBaselineCPUExpandFeatures)
	})
}

func (h *host) queryCPU(ctx context.Context, fn func(rpc *golibvirt.Libvirt) (string, error)) (cpuxml.CPU, error) {
	text, err := query(ctx, h, fn)
	if err != nil {
		return cpuxml.CPU{}, err
	}
	return cpuxml.Parse(text)
}

// CompareCPU implements hypervisor.Facts.
func (h *host) CompareCPU(ctx context.Context, text string) (string, error) {
	const action = "compare a CPU"
	if text == "" {
		return "", nil
	}
	p, err := h.readPlatform(ctx)
	if err != nil {
		return "", h.failRead(action, err)
	}
	if lacks, emulated := hypervisor.CompareEmulatedCPU(text, p.QEMU); emulated {
		return lacks, nil
	}
	if choice, isChoice := spec.AsCPUChoice(text); isChoice {
		return h.compareChoice(ctx, p, choice)
	}
	cpu, err := cpuxml.Parse(text)
	if err != nil {
		return "", h.failAs(action, hypervisor.ErrRefused, "%v", err)
	}
	if lacks, decided := p.CompareCPU(cpu); decided {
		return lacks, nil
	}
	// QEMU sets these by the guest's topology, whatever the host offers. A definition may name them all the same.
	cpu.Features = slices.DeleteFunc(cpu.Features, func(f cpuxml.Feature) bool {
		return f.Name == "ht" || f.Name == "cmp_legacy"
	})
	result, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (int32, error) {
		return rpc.ConnectCompareHypervisorCPU(nil, optString(p.Arch), optString(p.Machine), optString(p.VirtType),
			cpu.String(), 0)
	})
	if err == nil && result != int32(golibvirt.CPUCompareIncompatible) {
		return "", nil
	}
	// libvirt names what is missing only in a translated message, and has no error code for a feature that it doesn't
	// know.
	if err == nil || errors.As(err, new(golibvirt.Error)) {
		if missing := h.findMissingFeatures(ctx, p, cpu); len(missing) > 0 {
			return strings.Join(missing, ", "), nil
		}
	}
	if err != nil {
		return "", h.failRead(action, err)
	}
	return "features of " + cpu.Model, nil
}

// compareChoice is CompareCPU for the model and flags of a choice. Only x86 hosts can tell.
func (h *host) compareChoice(ctx context.Context, p *capsxml.Platform, choice spec.CPUChoice) (string, error) {
	cpu := cpuxml.FromChoice(choice)
	if p.Arch != "x86_64" || cpu.Model == "" && len(cpu.Features) == 0 {
		return "", nil
	}
	if cpu.Model == "" { // The flags are judged beside the host's own model.
		for _, own := range p.CPU.Features {
			if !slices.ContainsFunc(cpu.Features, func(f cpuxml.Feature) bool { return f.Name == own.Name }) {
				cpu.Features = append(cpu.Features, own)
			}
		}
		cpu.Model = cmp.Or(p.CPU.Model, cpuxml.SmallestModel)
	}
	return h.CompareCPU(ctx, cpu.String())
}

// findMissingFeatures returns the features of cpu that the host doesn't have, or else those that cpu disables and
// libvirt doesn't know. It returns nil if it can't tell.
func (h *host) findMissingFeatures(ctx context.Context, p *capsxml.Platform, cpu cpuxml.CPU) []string {
	wanted, err := h.readCPUFeatures(ctx, cpu)
	if err != nil {
		return nil
	}
	own, err := h.readCPUFeatures(ctx, p.CPU)
	if err != nil {
		return nil
	}
	missing := slices.DeleteFunc(wanted, func(name string) bool { return slices.Contains(own, name) })
	const mostNamed = 8 // Nested virtualisation alone has some seventy features.
	if len(missing) > 0 {
		return phrase.Abridge(missing, mostNamed, "and %d more")
	}
	for _, f := range cpu.Features {
		if f.IsEnabled() {
			continue
		}
		if _, err := h.expandHostCPU(ctx, cpuxml.HostXML(cpu.Model, f.Name)); errors.As(err, new(golibvirt.Error)) {
			return []string{"a libvirt that knows " + f.Name}
		}
	}
	return nil
}
