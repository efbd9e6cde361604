package domainxml

import (
	"cmp"
)

// CopierSource is a disk of the domain of CopierXML.
type CopierSource struct {
	Path     string
	Format   string // "" is raw, as in any domain
	ReadOnly bool
	// Backing, if set, lists the disk's qcow2 backing files, the nearest first, whatever their headers say.
	Backing []string
	// Length, if set, limits a raw disk to that many bytes of the file, from Offset. Its holes stay holes in a copy.
	Offset, Length int64
	// Base, if set, is the disk's backing file, whatever its header says.
	Base *CopierSource
	// Sparse makes zeros holes in the target of a mirror, where that reads holes as zeros.
	Sparse bool
	// Served lets QEMU's NBD server, or anyone, write to the first disk. libvirt's <shareable/> needs a raw one.
	Served bool
}

// CopierDisk returns the device name of the n-th disk in CopierXML, counted from 0.
func CopierDisk(n int) string {
	if n < 26 {
		return "vd" + string(rune('a'+n))
	}
	return CopierDisk(n/26-1) + string(rune('a'+n%26))
}

// backingXML returns the elements for Backing and Base.
func (s CopierSource) backingXML() string {
	chain := ""
	for i := len(s.Backing) - 1; i >= 0; i-- {
		chain = `<backingStore type="file"><format type="qcow2"/><source file="` + escape(s.Backing[i]) + `"/>` +
			cmp.Or(chain, `<backingStore/>`) + `</backingStore>`
	}
	if s.Base != nil {
		kind, format, source := s.Base.parts()
		chain = `<backingStore type="` + kind + `"><format type="` + format + `"/>` + source + s.Base.backingXML() +
			`</backingStore>`
	}
	return chain
}

func (s CopierSource) xml(dev string) string {
	chain := s.backingXML()
	if s.ReadOnly {
		chain += `<readonly/>`
	}
	kind, format, source := s.parts()
	options := ""
	if s.Sparse {
		options = ` discard="unmap" detect_zeroes="unmap"`
	} else if s.Length > 0 {
		options = ` discard="unmap"`
	}
	return `<disk type="` + kind + `" device="disk"><driver name="qemu" type="` + format + `"` + options + `/>` +
		source + chain + `<target dev="` + dev + `" bus="virtio"/></disk>`
}

func (s CopierSource) parts() (kind, format, source string) {
	kind, element := sourceOf(s.Path)
	if s.Length > 0 {
		element.Slice = &slice{"storage", s.Offset, s.Length}
	}
	return kind, escape(cmp.Or(s.Format, "raw")), encodeElement(element)
}

// MirrorXML returns the disk as the target of a block copy.
func (s CopierSource) MirrorXML() string {
	kind, format, source := s.parts()
	return `<disk type="` + kind + `"><driver type="` + format + `"/>` + source + `</disk>`
}

// DiskXML returns the disk as one to plug into a copier that only reads it.
func (s CopierSource) DiskXML() string {
	kind, format, source := s.parts()
	return `<disk type="` + kind + `" device="disk"><driver name="qemu" type="` + format + `"/>` + source +
		`<target dev="sda" bus="scsi"/><readonly/></disk>`
}

// CopierXML returns the XML of a temporary domain whose guest never runs, and whose QEMU copies disks of a stopped
// domain. It is marked as a probe, so that domain lists omit it.
//
// QEMU allocates a buffer for each MiB that it copies, which the C library would map and unmap every time. In a virtual
// machine that takes several times as long as the copy itself, so the environment makes malloc keep its memory. It also
// limits the wait for Ceph, which is otherwise endless.
func CopierXML(virtType, arch, uuid string, disks []CopierSource) string {
	var devices, args string
	for n, d := range disks {
		devices += d.xml(CopierDisk(n))
	}
	if len(disks) > 0 && disks[0].Length > 0 { // for Export.DiskXML; a machine without ACPI can't hot-plug PCI devices
		devices += `<controller type="scsi" model="virtio-scsi"/>`
	}
	if len(disks) > 0 && disks[0].Served {
		args = `<qemu:arg value="-global"/><qemu:arg value="virtio-blk-device.share-rw=on"/>`
	}
	cpu := probeCPU(arch)
	if virtType == "kvm" { // KVM on Arm refuses QEMU's default CPU.
		cpu = `<cpu mode="host-passthrough"/>`
	}
	return `<domain type="` + escape(virtType) +
		`" xmlns:qemu="http://libvirt.org/schemas/domain/qemu/1.0"><name>np-copy-` + escape(uuid[:8]) +
		`</name><uuid>` + escape(uuid) + `</uuid>` +
		`<metadata><` + Prefix + `:probe xmlns:` + Prefix + `="` + Namespace + `"/></metadata>` +
		`<memory unit="MiB">16</memory><vcpu>1</vcpu><os><type>hvm</type></os>` + cpu + `<devices>` +
		devices + `</devices>` +
		`<qemu:commandline>` + args + `<qemu:env name="MALLOC_MMAP_THRESHOLD_" value="33554432"/>` +
		`<qemu:env name="CEPH_ARGS" value="--client_mount_timeout=30 --rados_mon_op_timeout=30 ` +
		`--rados_osd_op_timeout=60"/>` +
		`<qemu:env name="MALLOC_TRIM_THRESHOLD_" value="268435456"/></qemu:commandline></domain>`
}

// Export is the first disk of a copier, as a migration's destination serves it over NBD.
type Export struct {
	Host, Port string
	TLS        bool
}

// MirrorXML returns the export as the target of a block copy.
func (e Export) MirrorXML() string { return e.xml("") }

// DiskXML returns the export as a read-only disk.
func (e Export) DiskXML() string { return e.xml(`<target dev="sda" bus="scsi"/><readonly/>`) }

func (e Export) xml(more string) string {
	tls := "no"
	if e.TLS {
		tls = "yes"
	}
	return `<disk type="network" device="disk"><driver name="qemu" type="raw"/>` +
		`<source protocol="nbd" name="drive-virtio-disk0" tls="` + tls + `"><host name="` + escape(e.Host) +
		`" port="` + escape(e.Port) + `"/></source>` + more + `</disk>`
}
