package domainxml

import (
	"cmp"
	"encoding/xml"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/capsxml"
	"github.com/novaplan/novaplan/spec"
)

// serialLogDir is the directory of the serial logs on a host. It is libvirt's own log directory, so virtlogd may write
// to it and rotates the files.
const serialLogDir = "/var/log/libvirt/qemu"

// SerialLog returns the path on the host of the log of a domain's serial port.
func SerialLog(name string) string { return path.Join(serialLogDir, name+"-serial0.log") }

// QEMULog returns the path on the host of libvirt's own log of a domain.
func QEMULog(name string) string { return path.Join(serialLogDir, name+".log") }

// Encode returns the domain XML of a definition for a host, or an error that names the part that can't be expressed.
// See properties.go for the supported image properties, which are Nova's.
//
// The config drive is a read-only disk on virtio unless the spec asks for a CD-ROM, because cloud kernels often lack SATA.
// libvirt doesn't copy read-only disks in a migration, so the file must already exist at the destination.
func Encode(def hypervisor.Definition, host capsxml.Platform) (string, error) {
	if err := cmp.Or(validateDefinition(def), checkSlots(def, host)); err != nil {
		return "", fmt.Errorf("domain %s: %w", def.Name, err)
	}
	stamp, err := qualifiedStampXML(def.Stamp)
	if err != nil {
		return "", fmt.Errorf("domain %s: %w", def.Name, err)
	}
	cpu, err := cpuElement(def, host)
	if err != nil {
		return "", fmt.Errorf("domain %s: %w", def.Name, err)
	}
	limits := hotplugLimitsFor(def)
	doc := domain{
		Type:       def.VirtType,
		Name:       def.Name,
		UUID:       def.UUID,
		Metadata:   &metadata{XML: stamp + choiceXML(def.CPUChoice)},
		MaxMemory:  limits.maxMemoryElement(),
		Memory:     quantity{Unit: "MiB", Value: def.MemoryMiB},
		VCPU:       limits.vcpuElement(def.VCPUs),
		FWCfg:      ignitionElement(def),
		OS:         osElement(def, host),
		Features:   featuresElement(def, host),
		CPU:        cpu,
		Clock:      clockElement(def, host),
		OnPoweroff: "destroy",
		OnReboot:   "restart",
		OnCrash:    "destroy",
		Devices:    devicesElement(def, host),
		ForQEMU:    commandLineElement(def),
	}
	if err := doc.Devices.addDrives(def); err != nil {
		return "", fmt.Errorf("domain %s: %w", def.Name, err)
	}
	doc.Devices.addSCSIControllers(def)
	doc.limitCPU(def.Tuning)
	text, err := xml.MarshalIndent(doc, "", "  ")
	if err != nil {
		return "", fmt.Errorf("domain %s: %w", def.Name, err)
	}
	return pin(string(text)+"\n", def.Pinning)
}

// validateDefinition refuses values that XML would silently alter or libvirt would misinterpret.
func validateDefinition(def hypervisor.Definition) error {
	switch {
	case def.VirtType != "kvm" && def.VirtType != "qemu":
		return fmt.Errorf("virtualisation type %q: want kvm or qemu", def.VirtType)
	case def.VCPUs < 1:
		return fmt.Errorf("%d vCPUs: want at least 1", def.VCPUs)
	case def.MemoryMiB < 1:
		return fmt.Errorf("%d MiB of memory: want at least 1", def.MemoryMiB)
	case def.Name == "" || strings.ContainsAny(def.Name, "/\n"):
		return fmt.Errorf("name %q: must not be empty or contain a slash or line break", def.Name)
	case len(def.Disks) > maxDisks ||
		slices.ContainsFunc(def.Disks, func(d hypervisor.Disk) bool { return d.Slot >= maxDisks }):
		return fmt.Errorf("%d disks: at most %d", len(def.Disks), maxDisks)
	}
	texts := []string{def.Name, def.Machine, def.Arch}
	for _, d := range def.Disks {
		if !path.IsAbs(d.Path) && hypervisor.TypeOf(d.Path) != spec.PoolRBD {
			return fmt.Errorf("disk %q: want an absolute path", d.Path)
		}
		if d.Format != "qcow2" && d.Format != "raw" {
			return fmt.Errorf("disk %s: format %q: want qcow2 or raw", d.Path, d.Format)
		}
		texts = append(texts, d.Path, d.Serial)
	}
	for _, n := range def.NICs {
		if ifaceType(n.Kind) == "" {
			return fmt.Errorf("nic %s: kind %q: want bridge or libvirt, openvswitch or macvtap", n.MAC, n.Kind)
		}
		texts = append(texts, n.MAC, n.Source, n.Model, n.Mode)
	}
	for _, text := range texts {
		if err := checkText(text); err != nil {
			return err
		}
	}
	return def.CheckPinning()
}

func isX86(arch string) bool { return arch == "" || arch == "x86_64" || arch == "i686" }

func osElement(def hypervisor.Definition, host capsxml.Platform) osBoot {
	boot := osBoot{Type: osType{Arch: def.Arch, Machine: def.Machine, Kind: "hvm"}}
	p := imageProperties(def.Properties)
	if p.is("hw_firmware_type", "uefi") || def.Arch == "aarch64" {
		boot.selectUEFI(p.getOr("os_secure_boot", "disabled"), host)
	}
	if p.is("hw_boot_menu", "true") {
		boot.Menu = &bootMenu{Enable: "yes"}
	}
	return boot
}

func featuresElement(def hypervisor.Definition, host capsxml.Platform) features {
	f := features{ACPI: &empty{}, HyperV: imageProperties(def.Properties).hyperV(def, host)}
	if isX86(def.Arch) {
		f.APIC = &empty{}
	}
	return f
}

func clockElement(def hypervisor.Definition, host capsxml.Platform) clock {
	if !isX86(def.Arch) {
		return clock{Offset: "utc"}
	}
	c := clock{Offset: "utc", Timers: []timer{
		{Name: "rtc", TickPolicy: "catchup"},
		{Name: "pit", TickPolicy: "delay"},
		{Name: "hpet", Present: "no"},
	}}
	p := imageProperties(def.Properties)
	if p.is("hw_time_hpet", "true") {
		c.Timers[2].Present = "yes"
	}
	if def.VirtType == "kvm" {
		c.Timers = append(c.Timers, timer{Name: "kvmclock", Present: "yes"})
	}
	if p.isWindows() {
		c.Offset = "localtime"
	}
	if p.hyperV(def, host) != nil {
		c.Timers = append(c.Timers, timer{Name: "hypervclock", Present: "yes"})
	}
	return c
}

func devicesElement(def hypervisor.Definition, host capsxml.Platform) devices {
	p := imageProperties(def.Properties)
	d := devices{
		Serial:   serial{Type: "pty", Log: &serialLog{File: SerialLog(def.Name), Append: "on"}},
		Console:  console{Type: "pty", Target: consoleTarget{Type: "serial"}},
		Channels: []channel{virtioChannel("unix", "org.qemu.guest_agent.0")},
		Inputs:   []input{{Type: "tablet", Bus: p.getOr("hw_input_bus", "usb")}},
		Graphics: []graphics{loopbackGraphics("vnc")},
		Video:    video{Model: typed{Type: p.getOr("hw_video_model", defaultVideoModel(def.Arch, host))}},
		Balloon:  balloon{Model: "virtio", Stats: balloonStats{Period: 10}},
		RNG:      rng{Model: "virtio", Backend: rngBackend{Model: "random", File: "/dev/urandom"}},
		TPM:      p.tpm(),
		Watchdog: p.watchdog(),
	}
	if def.SPICE { // The channel is for spice-vdagent, which shares the clipboard and resizes the screen.
		d.Graphics = append(d.Graphics, loopbackGraphics("spice"))
		d.Channels = append(d.Channels, virtioChannel("spicevmc", "com.redhat.spice.0"))
	}
	if isX86(def.Arch) { // other architectures have a PCI model, which Debian 12's libvirt doesn't support
		d.Panic = &panicDevice{Model: "isa"}
	}
	if def.Arch == "aarch64" { // The machine has no keyboard of its own.
		d.Inputs = append(d.Inputs, input{Type: "keyboard", Bus: "usb"})
	}
	d.Controllers = append(append([]controller{{Type: "usb", Model: "qemu-xhci"}}, p.controllers(def)...),
		pciePorts(def)...)
	for i, one := range def.Disks {
		d.Disks = append(d.Disks, diskElement(one, i, def))
	}
	yieldNames(d.Disks, def.Disks)
	for _, nic := range def.NICs {
		d.Interfaces = append(d.Interfaces, interfaceElement(nic, def))
	}
	return d
}

func virtioChannel(kind, name string) channel {
	return channel{Type: kind, Target: channelTarget{Type: "virtio", Name: name}}
}

// defaultVideoModel returns the best video card that the host has. Some distributions package the cards separately.
func defaultVideoModel(arch string, host capsxml.Platform) string {
	models := []string{"virtio", "ramfb"}
	if isX86(arch) {
		models = []string{"vga", "virtio", "bochs"}
	}
	for _, model := range models {
		if !capsxml.Lacks(host.Video, model) {
			return model
		}
	}
	return "none"
}

// diskElement returns the element for a disk. The device name follows from the disk's position in the list. The serial
// number lets guests find the disk under /dev/disk/by-id regardless of that name.
func diskElement(d hypervisor.Disk, index int, def hypervisor.Definition) disk {
	bus := imageProperties(def.Properties).getOr("hw_disk_bus", "virtio")
	serial, boots := diskSerial(d.Role, index, def.Disks), index == bootDiskIndex(def.Disks)
	device, name := "disk", diskLetters(d, index, def)
	switch {
	case d.CDROM:
		device = "cdrom"
		bus, name = cdromTarget(def, bus, index)
	case d.Role == hypervisor.DiskConfig && hasConfigOnSCSI(def):
		bus, name = "scsi", "a"
	case d.Role == hypervisor.DiskConfig:
		bus = "virtio"
	case d.Boot:
		serial = d.Serial
	case d.Role == hypervisor.DiskVolume:
		bus, serial = cmp.Or(d.Bus, "virtio"), d.Serial
	}
	kind, source := sourceOf(d.Path)
	out := disk{
		Type:   kind,
		Device: device,
		Driver: diskDriver{Name: "qemu", Type: d.Format},
		Source: source,
		Target: diskTarget{Dev: busPrefix(bus) + name, Bus: bus},
		Serial: serial,
	}
	switch {
	case d.ReadOnly || d.Role == hypervisor.DiskConfig:
		out.ReadOnly = &empty{}
	default:
		out.Driver.Discard = "unmap"
		out.Driver = out.Driver.forStorage(kind)
	}
	if (d.Shared || d.Uncached) && (out.ReadOnly == nil || d.Role == hypervisor.DiskVolume) {
		// Two hosts must not cache the same file: the destination would read stale blocks.
		out.Driver.Cache = "none"
	}
	if d.Limits != (hypervisor.IOLimits{}) {
		out.IOTune = new(ioTune(d.Limits))
	}
	if boots {
		out.Boot = &bootOrder{Order: 1}
	}
	return out
}

// bootDiskIndex returns the index of the boot disk, which is the rescue disk if there is one and otherwise the root
// disk or boot volume.
func bootDiskIndex(disks []hypervisor.Disk) int {
	has := func(role hypervisor.DiskRole) int {
		return slices.IndexFunc(disks, func(d hypervisor.Disk) bool { return d.Role == role })
	}
	if rescue := has(hypervisor.DiskRescue); rescue >= 0 {
		return rescue
	}
	return max(has(hypervisor.DiskRoot), slices.IndexFunc(disks, func(d hypervisor.Disk) bool { return d.Boot }))
}

func busPrefix(bus string) string {
	switch bus {
	case "virtio":
		return "vd"
	case "ide":
		return "hd"
	default: // sata, scsi, usb
		return "sd"
	}
}

// diskSerial returns a disk's serial number, which is its role. Ephemeral disks are also numbered from 0.
func diskSerial(role hypervisor.DiskRole, index int, all []hypervisor.Disk) string {
	if role != hypervisor.DiskEphemeral {
		return string(role)
	}
	number := 0
	for _, before := range all[:index] {
		if before.Role == role {
			number++
		}
	}
	return fmt.Sprintf("%s%d", role, number)
}
