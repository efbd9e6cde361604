package domainxml

// CopierDisk is the device name of the disk in CopierXML.
const CopierDisk = "vda"

// CopierXML returns the XML of a temporary domain whose guest never runs, and whose QEMU copies the disk of a stopped
// domain. It is marked as a probe, so that domain lists omit it.
//
// QEMU allocates a buffer for each MiB that it copies, which the C library would map and unmap every time. In a virtual
// machine that takes several times as long as the copy itself, so the environment makes malloc keep its memory.
func CopierXML(virtType, uuid, disk string) string {
	var cpu string
	if virtType == "kvm" { // KVM on Arm refuses QEMU's default CPU.
		cpu = `<cpu mode="host-passthrough"/>`
	}
	return `<domain type="` + escape(virtType) +
		`" xmlns:qemu="http://libvirt.org/schemas/domain/qemu/1.0"><name>np-copy-` + escape(uuid[:8]) +
		`</name><uuid>` + escape(uuid) + `</uuid>` +
		`<metadata><` + Prefix + `:probe xmlns:` + Prefix + `="` + Namespace + `"/></metadata>` +
		`<memory unit="MiB">16</memory><vcpu>1</vcpu><os><type>hvm</type></os>` + cpu + `<devices>` +
		`<disk type="file" device="disk"><driver name="qemu" type="qcow2"/><source file="` + escape(disk) + `"/>` +
		`<target dev="` + CopierDisk + `" bus="virtio"/></disk></devices>` +
		`<qemu:commandline><qemu:env name="MALLOC_MMAP_THRESHOLD_" value="33554432"/>` +
		`<qemu:env name="MALLOC_TRIM_THRESHOLD_" value="268435456"/></qemu:commandline></domain>`
}
