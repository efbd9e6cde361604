package placement

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/planner/compat"
	"github.com/novaplan/novaplan/spec"
)

// imageProperties passes hosts that support the image's hw_architecture, img_hv_type, hw_vm_mode and
// img_hv_requested_version. Without these properties every host passes.
func imageProperties() Filter {
	unmet := func(f *Fleet, r *Request, i int) string {
		if r.Image == nil {
			return ""
		}
		return Unsupported(f.Hosts[i], r.Image)
	}
	return Filter{
		Name: "image_properties", Static: true,
		Passes: func(f *Fleet, r *Request, i int) bool { return unmet(f, r, i) == "" },
		Why:    unmet,
	}
}

// Unsupported describes a requirement of an image that a host does not meet, or returns "".
func Unsupported(h *Host, image *spec.Image) string {
	p := image.Properties
	if arch := firstProperty(p, "hw_architecture", "architecture"); arch != "" &&
		canonicalArch(arch) != canonicalArch(h.Arch) {
		return fmt.Sprintf("image wants architecture %s, host is %s", arch, h.Arch)
	}
	if hv := strings.ToLower(firstProperty(p, "img_hv_type", "hypervisor_type")); hv != "" {
		if have := hypervisors(h); !slices.Contains(have, hv) {
			return fmt.Sprintf("image wants hypervisor %s, host has %s", hv, strings.Join(have, ", "))
		}
	}
	// libvirt's QEMU and KVM run full virtual machines only.
	if mode := strings.ToLower(firstProperty(p, "hw_vm_mode", "vm_mode")); mode != "" && mode != "hvm" && mode != "hv" {
		return fmt.Sprintf("image wants vm mode %s, host has hvm", mode)
	}
	if want := firstProperty(p, "img_hv_requested_version", "hypervisor_version_requires"); want != "" {
		have := h.Capabilities["hypervisor_version"]
		if !versionSatisfies(have, want) {
			return fmt.Sprintf("image wants hypervisor version %s, host has %s", want, have)
		}
	}
	return ""
}

func firstProperty(p map[string]string, names ...string) string {
	for _, n := range names {
		if p[n] != "" {
			return p[n]
		}
	}
	return ""
}

// canonicalArch folds the names that images use for one architecture.
func canonicalArch(arch string) string {
	switch a := strings.ToLower(arch); a {
	case "amd64", "x64":
		return "x86_64"
	case "arm64":
		return "aarch64"
	case "i386", "i486", "i586", "x86_32":
		return "i686"
	default:
		return a
	}
}

// hypervisors are the hypervisor types of a host in lower case.
func hypervisors(h *Host) []string {
	var types []string
	for _, t := range h.VirtTypes {
		types = append(types, strings.ToLower(t))
	}
	if t := strings.ToLower(h.Capabilities["hypervisor_type"]); t != "" && !slices.Contains(types, t) {
		types = append(types, t)
	}
	return types
}

// versionSatisfies checks have (7002000 or 7.2.0) against comma-separated predicates: ">=6.0, <8".
func versionSatisfies(have, predicates string) bool {
	version, ok := compat.ParseVersion(have)
	if !ok {
		return false
	}
	for _, p := range splitList(predicates) {
		op := p[:len(p)-len(strings.TrimLeft(p, "<>=!"))]
		wanted, ok := compat.ParseVersion(strings.TrimSpace(p[len(op):]))
		if !ok || !versionCompares(op, version-wanted) {
			return false
		}
	}
	return true
}

func versionCompares(op string, difference int) bool {
	switch op {
	case "", "==", "=":
		return difference == 0
	case "!=":
		return difference != 0
	case ">=":
		return difference >= 0
	case "<=":
		return difference <= 0
	case ">":
		return difference > 0
	case "<":
		return difference < 0
	}
	return false
}
