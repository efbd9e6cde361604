package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
	"github.com/novaplan/novaplan/spec/hcltext"
	"github.com/novaplan/novaplan/spec/lang"
)

// likeness is the hardware of a backup's guest as far as a declared guest gets it, and the names of the rest. It takes
// only what grants nothing, because whoever can write to the place of a backup can make it say anything.
type likeness struct {
	wire.BackupShape
	Properties map[string]string
	// Unknown says what an older backup doesn't record, or is "".
	Unknown string
}

// likenessOf returns the likeness of a backup's guest in a fleet.
func (at restoreTarget) likenessOf(b wire.Backup) *likeness {
	g := b.Guest
	l := &likeness{BackupShape: *cmp.Or(g.Shape, &wire.BackupShape{}), Properties: map[string]string{}}
	l.LeftOut, l.Disks = slices.Clone(l.LeftOut), slices.Clone(l.Disks)
	for _, name := range slices.Sorted(maps.Keys(g.Properties)) {
		if value := g.Properties[name]; len(lang.ImagePropertyProblems(map[string]string{name: value})) == 0 {
			l.Properties[name] = value
		} else {
			l.leaveOut("the property %s = %q", name, value)
		}
	}
	if g.Shape == nil {
		l.Unknown = "the machine type, CPU model, topology, limits, patches and devices"
		if g.Adopted {
			l.Unknown = "the machine type, clock, CPU model, topology, limits, devices, and the disks' buses and serial numbers"
		}
	}
	if lang.IsOlderPC(l.Machine) { // The planner takes its version too, where a host has that.
		l.Properties["hw_machine_type"] = "pc"
	}
	if l.Clock != "utc" && l.Clock != "localtime" || (l.Clock == "localtime") == spec.SaysWindows(l.Properties) {
		l.Clock = ""
	} else if at.Spec.Tenant {
		l.leaveOut("its clock in %s, which takes an xml_patch", l.Clock)
		l.Clock = ""
	}
	l.chooseExtraSpecs(g.VCPUs)
	l.placeDisks(b)
	for _, n := range g.NICs {
		if n.VLAN != 0 && !at.keepsVLAN(n) {
			l.leaveOut("the vlan %d of %s", n.VLAN, n.Name)
		}
	}
	return l
}

func (l *likeness) leaveOut(format string, args ...any) {
	l.LeftOut = append(l.LeftOut, fmt.Sprintf(format, args...))
}

// chooseExtraSpecs keeps the processor, its layout and the limits. Most others ask for a kind of host, or for a part of
// one.
func (l *likeness) chooseExtraSpecs(vcpus int) {
	all := l.ExtraSpecs
	_, misfit := (&spec.Flavor{ExtraSpecs: all}).Topology(vcpus)
	_, invalidCPU := spec.ParseCPUChoice(all)
	l.ExtraSpecs = map[string]string{}
	for _, key := range slices.Sorted(maps.Keys(all)) {
		problems, _ := lang.CheckExtraSpecs(map[string]string{key: all[key]})
		scope, _, _ := strings.Cut(key, ":")
		isKept := len(problems) == 0 && slices.Contains([]string{"hw", "hw_rng", "os", "quota"}, scope) &&
			!hardware.IsExtraSpec(key) && (misfit == nil || !spec.IsTopologyKey(key))
		if slices.Contains(spec.CPUKeys(), key) {
			isKept = invalidCPU == nil
		}
		switch {
		case strings.HasPrefix(key, "hw:tpm_"), key == "os:secure_boot": // The properties say what came of them.
		case isKept || strings.HasPrefix(key, "quota:") && isLimitAmong(key, all):
			l.ExtraSpecs[key] = all[key]
		default:
			l.leaveOut("the extra spec %s = %q", key, all[key])
		}
	}
}

// isLimitAmong reports whether an extra spec is a valid limit together with the others. A peak needs its average.
func isLimitAmong(key string, all map[string]string) bool {
	tuning, err := spec.ParseTuning(all)
	return err == nil && spec.LimitSpecs(spec.IOLimits{}, tuning)[key] != ""
}

// placeDisks gives Disks an entry for each disk of the backup that becomes a volume.
func (l *likeness) placeDisks(b wire.Backup) {
	l.Disks = slices.DeleteFunc(l.Disks, func(p wire.BackupPlace) bool {
		return !slices.ContainsFunc(b.Disks, func(d wire.BackupDisk) bool { return d.Name == p.Name })
	})
	for _, d := range b.Disks {
		if d.Name == "root" || d.Name == "ephemeral" || l.placeOf(d) >= 0 {
			continue
		}
		p := wire.BackupPlace{Name: d.Name, Serial: d.Serial, Bus: b.Guest.DiskBuses[d.Serial]}
		if strings.HasPrefix(d.Name, state.DiskData) && spec.ControllerOf(l.Properties).Bus != "virtio" {
			p.Bus = spec.ControllerOf(l.Properties).Bus // Its system may have no other driver.
		}
		l.Disks = append(l.Disks, p)
	}
	for i := range l.Disks {
		p := &l.Disks[i]
		if !slices.Contains([]string{"", "scsi", "sata", "ide"}, p.Bus) || p.Bus == "ide" && i >= spec.IDEVolumes {
			l.leaveOut("the bus %s of the disk %s, which is on sata now", p.Bus, p.Name)
			p.Bus = "sata"
		}
		if p.Bus != "scsi" { // The other buses show no more of it.
			p.Serial = p.Serial[:min(len(p.Serial), state.SerialLength)]
		}
		isSame := func(other wire.BackupPlace) bool { return other.Serial == p.Serial }
		if p.Serial != "" && (state.VolumeSerial(p.Serial, "") != p.Serial || slices.ContainsFunc(l.Disks[:i], isSame)) {
			l.leaveOut("the serial number %q of the disk %s", p.Serial, p.Name)
			p.Serial = ""
		}
	}
}

// placeOf returns the position of a disk in Disks, or -1.
func (l *likeness) placeOf(d wire.BackupDisk) int {
	return slices.IndexFunc(l.Disks, func(p wire.BackupPlace) bool { return p.Name == d.Name })
}

// flavorLines returns what a flavor has besides its sizes.
func (l *likeness) flavorLines(g wire.BackupGuest) (text string) {
	if l.MaxVCPUs >= max(g.VCPUs, 1) {
		text += fmt.Sprintf("max_vcpus = %d\n", l.MaxVCPUs)
	}
	if l.MaxMemoryMiB >= max(g.MemoryMiB, 1) {
		text += "max_ram = " + sizeLiteral(l.MaxMemoryMiB<<20) + "\n"
	}
	return text + mapLiteral("extra_specs", l.ExtraSpecs)
}

// instanceLines returns the hardware of the instance, apart from its NICs and volumes.
func (l *likeness) instanceLines() string {
	text := textAttribute("display", l.Display) + mapLiteral("properties", l.Properties)
	if drive := textAttribute("type", l.ConfigDriveType) + textAttribute("format", l.ConfigDriveFormat); drive != "" {
		text += "config_drive {\n" + drive + "}\n"
	}
	if l.Clock != "" {
		text += "xml_patch {\n" + textAttribute("set", state.ClockOffset) + textAttribute("value", l.Clock) + "}\n"
	}
	return text
}

// textAttribute returns a line of HCL, or nothing for "".
func textAttribute(name, value string) string {
	if value == "" {
		return ""
	}
	return name + " = " + hcltext.Quote(value) + "\n"
}

func mapLiteral(name string, all map[string]string) string {
	if len(all) == 0 {
		return ""
	}
	text := name + " = {\n"
	for _, key := range slices.Sorted(maps.Keys(all)) {
		text += hcltext.Quote(key) + " = " + hcltext.Quote(all[key]) + "\n"
	}
	return text + "}\n"
}

// notes returns the lines that say in what the declared guest differs from the original. None has a line break.
func (l *likeness) notes(b wire.Backup) (lines []string) {
	if l.Unknown != "" {
		lines = append(lines, fmt.Sprintf("The %s doesn't record %s of the original.", sourceNoun(b), l.Unknown),
			"The new guest gets the defaults. Compare its blocks with the original before you start it.")
	}
	if len(l.LeftOut) > 0 {
		lines = append(lines, "These parts of the original are left out:")
	}
	for _, what := range l.LeftOut {
		lines = append(lines, "- "+phrase.Truncate(strings.Join(strings.FieldsFunc(what, unicode.IsControl), " "), 200))
	}
	return lines
}
