package placement

import (
	"fmt"
	"slices"
	"strings"
)

// Built is the machine that an instance was made as: it keeps it wherever it goes.
type Built struct {
	VirtType string // "kvm" or "qemu"
	Arch     string
	Machine  string // pc-q35-7.2
	CPU      string // see hypervisor.Definition
}

// compatibility passes hosts that can run an instance as it was built. What isn't known of a host is no reason against
// it: it refuses itself what it can't do, and the guest stays where it was.
func compatibility() Filter {
	lack := func(f *Fleet, r *Request, i int) string {
		if r.Built == nil {
			return ""
		}
		return f.Hosts[i].cannot(r.Built)
	}
	return Filter{
		Name: "compatibility", Static: true,
		Passes: func(f *Fleet, r *Request, i int) bool { return lack(f, r, i) == "" },
		Why:    lack,
	}
}

// Runs reports whether every host can run it. Then a request needs no Built, and is like those of other instances.
func (f *Fleet) Runs(b *Built) bool {
	return !slices.ContainsFunc(f.Hosts, func(h *Host) bool { return h.cannot(b) != "" })
}

// cannot says what keeps the host from running it, "" when nothing does. Emulation is possible wherever KVM is.
func (h *Host) cannot(b *Built) string {
	switch {
	case b.VirtType == "kvm" && len(h.VirtTypes) > 0 && !slices.Contains(h.VirtTypes, "kvm"):
		return "runs with kvm, the host has only " + strings.Join(h.VirtTypes, ", ")
	case b.Arch != "" && h.Arch != "" && canonicalArch(b.Arch) != canonicalArch(h.Arch):
		return fmt.Sprintf("is built for %s, the host is %s", b.Arch, h.Arch)
	}
	if why := h.noMachine(b.Machine); why != "" {
		return why
	}
	if lacks := h.LacksCPU[b.CPU]; lacks != "" {
		return "has a CPU that the host can't give it: it lacks " + lacks
	}
	return ""
}

// noMachine says why the host hasn't a machine type: it is newer than all there. Each release of QEMU adds those of its
// own version, and keeps the older ones for years, so that guests can move between releases, back too. Those of a
// distribution have its versions.
func (h *Host) noMachine(machine string) string {
	if machine == h.Machine {
		return ""
	}
	maker, wants, ok := releaseOf(machine)
	if !ok {
		return ""
	}
	newest, known := parseVersion(h.Capabilities["hypervisor_version"])
	if maker != "" {
		var by string
		if by, newest, known = releaseOf(h.Machine); by != maker {
			return ""
		}
	}
	if !known || newest >= wants {
		return ""
	}
	return fmt.Sprintf("is a machine of type %s, the host knows those up to %s%d.%d",
		machine, maker, newest/1_000_000, newest/1_000%1_000)
}

// releaseOf reads with which release a machine type came: pc-q35-7.2 with 7.2 of QEMU itself, pc-q35-rhel9.2.0 with
// 9.2.0 of "rhel".
func releaseOf(machine string) (maker string, version int, ok bool) {
	release := machine[strings.LastIndexByte(machine, '-')+1:]
	number := strings.TrimLeft(release, "abcdefghijklmnopqrstuvwxyz")
	if !strings.Contains(number, ".") {
		return "", 0, false
	}
	version, ok = parseVersion(number)
	return strings.TrimSuffix(release, number), version, ok
}
