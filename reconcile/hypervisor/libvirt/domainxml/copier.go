package domainxml

// CopierDisk is the name by which libvirt knows the disk of a copier.
const CopierDisk = "vda"

// CopierXML is a domain that is there for a moment and whose guest never runs: through its QEMU a disk that nobody uses
// is copied. It is marked as a probe, so that lists leave it out.
//
// QEMU takes memory for each MiB that it copies, and the C library would ask the kernel for it and give it back each
// time. In a virtual machine that takes several times as long as the copying, so it is told to keep what it has.
func CopierXML(virtType, uuid, disk string) string {
	return `<domain type="` + escape(virtType) +
		`" xmlns:qemu="http://libvirt.org/schemas/domain/qemu/1.0"><name>np-copy-` + escape(uuid[:8]) +
		`</name><uuid>` + escape(uuid) + `</uuid>` +
		`<metadata><` + Prefix + `:probe xmlns:` + Prefix + `="` + Namespace + `"/></metadata>` +
		`<memory unit="MiB">16</memory><vcpu>1</vcpu><os><type>hvm</type></os><devices>` +
		`<disk type="file" device="disk"><driver name="qemu" type="qcow2"/><source file="` + escape(disk) + `"/>` +
		`<target dev="` + CopierDisk + `" bus="virtio"/></disk></devices>` +
		`<qemu:commandline><qemu:env name="MALLOC_MMAP_THRESHOLD_" value="33554432"/><qemu:env name="MALLOC_TRIM_THRESHOLD_" value="268435456"/></qemu:commandline></domain>`
}
