package state

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/spec"
)

// parseFound returns the domain in a Found.Document, or nil if that isn't libvirt's.
func parseFound(document []byte) *xmlpatch.Element {
	const longest = 4 << 20 // libvirt's protocol carries no longer text.
	packed, err := gzip.NewReader(bytes.NewReader(document))
	if err != nil {
		return nil
	}
	text, _ := io.ReadAll(io.LimitReader(packed, longest)) // A part of a document doesn't parse.
	domain, err := xmlpatch.Parse(string(text))
	if err != nil {
		return nil
	}
	return domain
}

// FoundSerials returns the serial numbers of an adopted guest's own disks, as far as a virtio disk could share them.
func (in *Instance) FoundSerials() (serials []string) {
	if in.Found == nil {
		return nil
	}
	devices := parseFound(in.Found.Document).Child("devices")
	for _, d := range in.OwnDisks() {
		if serial := findDisk(devices, d).Child("serial").Text(); serial != "" {
			serials = append(serials, serial[:min(len(serial), SerialLength)])
		}
	}
	return serials
}

// readFound says the hardware of an adopted guest in the terms of a block.
func (g *BackupGuest) readFound(in *Instance, document []byte) {
	s, domain := g.Shape, parseFound(document)
	if domain == nil {
		s.leaveOut("whatever else its domain had, which couldn't be read")
		return
	}
	devices, properties := domain.Child("devices"), map[string]string{}
	g.SMBIOSUUID = cmp.Or(g.SMBIOSUUID, in.UUID)
	if domain.Has("features", "hyperv") ||
		strings.Contains(domain.Child("metadata", "*:libosinfo", "*:os").Attr("id"), "microsoft.com/win") {
		properties["os_type"] = "windows"
	}
	if slices.ContainsFunc(domain.Child("clock").All("timer"), isHPET) {
		properties["hw_time_hpet"] = "true"
	}
	s.Clock = cmp.Or(domain.Child("clock").Attr("offset"), "utc")
	if s.Clock != "utc" && s.Clock != "localtime" {
		s.leaveOut("the offset of its clock")
		s.Clock = ""
	}
	if domain.Child("os").Attr("firmware") == "efi" || domain.Has("os", "nvram") {
		properties["hw_firmware_type"] = "uefi"
	}
	if model := devices.Child("video", "model").Attr("type"); model != "" {
		properties["hw_video_model"] = model
	}
	if dog := devices.Child("watchdog"); dog.Attr("model") == "i6300esb" {
		properties["hw_watchdog_action"] = cmp.Or(dog.Attr("action"), "reset")
	}
	s.readCPU(domain)
	s.readDisks(in, devices, properties)
	s.readNICs(in, devices, properties)
	s.nameTheRest(domain)
	g.Properties = spec.MergeProperties(g.Properties, properties)
}

func isHPET(timer *xmlpatch.Element) bool {
	return timer.Attr("name") == "hpet" && timer.Attr("present") == "yes"
}

// setSpec sets an extra spec, unless the value is "".
func (s *Shape) setSpec(key, value string) {
	if value != "" {
		s.ExtraSpecs[key] = value
	}
}

func (s *Shape) readCPU(domain *xmlpatch.Element) {
	cpu := domain.Child("cpu")
	for _, part := range []string{"sockets", "cores", "threads"} {
		s.setSpec("hw:cpu_"+part, cpu.Child("topology").Attr(part))
	}
	switch cpu.Attr("mode") {
	case "host-passthrough", "maximum":
		s.setSpec(spec.CPUModeKey, "host-passthrough")
	case "", "custom":
		s.setSpec(spec.CPUModelKey, cpu.Child("model").Text())
	}
	var flags []string
	for _, f := range cpu.All("feature") {
		switch name, policy := f.Attr("name"), f.Attr("policy"); {
		case policy == "disable" || policy == "forbid":
			flags = append(flags, "-"+name)
		case policy == "optional" || name == "invtsc":
			s.leaveOut("the CPU flag %s", name)
		default:
			flags = append(flags, name)
		}
	}
	s.setSpec(spec.CPUFlagsKey, strings.Join(flags, ", "))
	for _, limit := range domain.Child("cputune").Children() {
		if limit.Is("shares") || limit.Is("period") || limit.Is("quota") {
			s.setSpec("quota:cpu_"+limit.Local, limit.Text())
		} else {
			s.leaveOut("<%s> of its CPUs", limit.Local)
		}
	}
}

// findDisk returns the element of an adopted guest's disk, or nil. The document may be older than its last move.
func findDisk(devices *xmlpatch.Element, d Disk) (found *xmlpatch.Element) {
	for _, e := range devices.All("disk") {
		source := e.Child("source")
		switch name := source.Attr("file") + source.Attr("dev") + source.Attr("volume") + source.Attr("name"); {
		case name == d.Path:
			return e
		case name != "" && (name == d.FirstPath || name == d.Documented || found == nil && path.Base(name) == path.Base(d.Path)):
			found = e
		}
	}
	return found
}

func (s *Shape) readDisks(in *Instance, devices *xmlpatch.Element, properties map[string]string) {
	for _, d := range in.BackedUpDisks() {
		e := findDisk(devices, d.Disk)
		if d.IsVolume() {
			continue
		} else if e == nil {
			s.leaveOut("the bus and the serial number of the disk %s, which are unknown", d.Name)
			continue
		}
		bus, serial := e.Child("target").Attr("bus"), e.Child("serial").Text()
		if d.Role != "root" {
			s.Disks = append(s.Disks, ShapedDisk{Name: d.Name, Serial: serial, Bus: strings.TrimPrefix(bus, "virtio")})
		} else {
			properties["hw_disk_bus"] = bus
		}
		if d.Role == "root" && serial != "" || serial == "" && bus != "virtio" || e.Has("wwn") || e.Has("product") {
			s.leaveOut("a name that the disk %s had in /dev/disk/by-id", d.Name)
		}
		if size := e.Child("blockio").Attr("logical_block_size"); size != "" && size != "512" {
			s.leaveOut("the sectors of %s bytes of the disk %s", size, d.Name)
		}
		for _, limit := range e.Child("iotune").Children() {
			if key := spec.IOLimitPrefix + limit.Local; d.Role == "root" { // A flavor limits all disks alike.
				s.setSpec(key, limit.Text())
			} else if s.ExtraSpecs[key] != limit.Text() {
				s.leaveOut("the limits of the disk %s", d.Name)
			}
		}
		for _, c := range devices.All("controller") {
			if bus == "scsi" && c.Attr("type") == bus && c.Attr("index") == e.Child("address").Attr("controller") {
				properties["hw_scsi_model"] = cmp.Or(properties["hw_scsi_model"], c.Attr("model"), "lsilogic")
			}
		}
	}
	for _, d := range in.Disks {
		if d.Borrowed || d.CDROM {
			s.leaveOut("the disk or medium %s", d.Path)
		}
	}
}

func (s *Shape) readNICs(in *Instance, devices *xmlpatch.Element, properties map[string]string) {
	for _, e := range devices.All("interface") {
		mac := e.Child("mac").Attr("address")
		if !slices.ContainsFunc(in.NICs, func(n NIC) bool { return strings.EqualFold(n.MAC, mac) }) {
			s.leaveOut("the NIC %s, which had no nic block", mac)
			continue
		}
		if queues := e.Child("driver").Attr("queues"); queues != "" && queues != "1" {
			properties["hw_vif_multiqueue_enabled"] = "true"
		}
		for _, way := range e.Child("bandwidth").Children() {
			for _, limit := range []string{"average", "peak", "burst"} {
				s.setSpec("quota:vif_"+way.Local+"_"+limit, way.Attr(limit))
			}
		}
		for _, name := range []string{"filterref", "mtu", "link"} {
			if e.Has(name) {
				s.leaveOut("<%s> of the NIC %s", name, mac)
			}
		}
	}
}

// usualElements are the parts of a domain that every guest has in some form, or that the functions above read.
var usualElements = strings.Fields(`name uuid title description metadata memory currentMemory vcpu os features cpu
	cputune clock on_poweroff on_reboot on_crash pm devices resource seclabel emulator disk controller interface serial
	console channel input graphics audio video memballoon rng panic tpm watchdog`)

func (s *Shape) nameTheRest(domain *xmlpatch.Element) {
	for _, e := range slices.Concat(domain.Children(), domain.Child("devices").Children(),
		domain.Child("cpu").All("numa"),
		domain.Child("os").All("kernel")) {
		if !slices.Contains(usualElements, e.Local) {
			s.leaveOut("its <%s>", e.Local)
		}
	}
	if vcpus := domain.Child("vcpu"); vcpus.Attr("current") != "" || vcpus.Attr("cpuset") != "" {
		s.leaveOut("the attributes of its <vcpu>")
	}
}
