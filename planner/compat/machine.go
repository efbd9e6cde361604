package compat

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// CapabilityMachineTypes names the capability that holds a host's MachineTypes.
const CapabilityMachineTypes = "machine_types"

// MachineTypes lists the machine types of a host and their aliases: "pc-q35-7.1,pc-q35-7.2,q35=pc-q35-7.2". It is empty
// if they are unknown.
type MachineTypes string

// resolve returns the type that a name stands for, or "" if the list doesn't have the name.
func (m MachineTypes) resolve(name string) string {
	for entry := range strings.SplitSeq(string(m), ",") {
		if listed, canonical, _ := strings.Cut(strings.TrimSpace(entry), "="); listed == name {
			return cmp.Or(canonical, name)
		}
	}
	return ""
}

// versionsOf returns the numbered types of a machine's family, newest first.
func (m MachineTypes) versionsOf(machine string) []string {
	family := func(name string) string { return name[:strings.LastIndexByte(name, '-')+1] }
	var versions []string
	for entry := range strings.SplitSeq(string(m), ",") {
		entry = strings.TrimSpace(entry)
		if _, _, numbered := ReleaseOf(entry); numbered && family(entry) == family(machine) {
			versions = append(versions, entry)
		}
	}
	slices.SortStableFunc(versions, func(a, b string) int {
		_, first, _ := ReleaseOf(a)
		_, second, _ := ReleaseOf(b)
		return cmp.Compare(second, first)
	})
	return versions
}

// Lacks reports whether the list is known and doesn't have a machine type.
func (m MachineTypes) Lacks(machine string) bool {
	return m != "" && machine != "" && m.resolve(machine) == ""
}

// Alternatives says what the host offers in place of a machine type that it lacks.
func (m MachineTypes) Alternatives(machine string) string {
	switch versions := m.versionsOf(machine); len(versions) {
	case 0:
		return "the host knows none of that family"
	case 1:
		return "the host knows only " + versions[0]
	default:
		return fmt.Sprintf("the host knows %s to %s", versions[len(versions)-1], versions[0])
	}
}

// ReleaseOf returns the release that introduced a machine type: QEMU's own 7.2 for pc-q35-7.2, and 9.2.0 of "rhel" for
// pc-q35-rhel9.2.0.
func ReleaseOf(machine string) (maker string, version int, ok bool) {
	release := machine[strings.LastIndexByte(machine, '-')+1:]
	number := strings.TrimLeft(release, "abcdefghijklmnopqrstuvwxyz")
	if !strings.Contains(number, ".") {
		return "", 0, false
	}
	version, ok = ParseVersion(number)
	return strings.TrimSuffix(release, number), version, ok
}

// CommonMachine returns the machine type for a new guest on origin: the newest of those that the most destinations
// know. wanted is the image's hw_machine_type. An alias such as q35 only selects the family, and any other type is
// taken as it is.
func CommonMachine(origin Host, destinations []Group, wanted string) string {
	preferred := origin.Machine
	if wanted != "" {
		if preferred = origin.MachineTypes.resolve(wanted); preferred == "" || preferred == wanted {
			return wanted
		}
	}
	best, most := preferred, -1
	for _, machine := range append([]string{preferred}, origin.MachineTypes.versionsOf(preferred)...) {
		hosts := 0
		for _, g := range destinations {
			if cmp.Or(g.MachineTypes, MachineTypes(g.Machine)).resolve(machine) != "" {
				hosts += len(g.Members)
			}
		}
		if hosts > most && !origin.MachineTypes.Lacks(machine) {
			best, most = machine, hosts
		}
	}
	return best
}

// IsAlias reports whether a name, such as q35, stands for whichever version a host prefers.
func (m MachineTypes) IsAlias(name string) bool { return m.resolve(name) != name }

// HasVersion reports whether the list has a version in the family of a machine type.
func (m MachineTypes) HasVersion(machine, version string) bool {
	machine = m.resolve(machine)
	return machine != "" && slices.Contains(m.versionsOf(machine), version)
}
