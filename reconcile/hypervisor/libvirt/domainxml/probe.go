package domainxml

// ProbeXML returns the XML of a temporary domain that is never started. The driver tries to migrate it to test whether
// one libvirtd can log in to another. Decode sets Probe for it, so that domain lists omit it.
func ProbeXML(name, uuid string) string {
	return `<domain type="qemu"><name>` + escape(name) + `</name><uuid>` + escape(uuid) + `</uuid>` +
		`<metadata><` + Prefix + `:probe xmlns:` + Prefix + `="` + Namespace + `"/></metadata>` +
		`<memory unit="MiB">1</memory><vcpu>1</vcpu><os><type>hvm</type></os></domain>`
}

// MovingProbeXML returns the XML of a temporary domain that is started and sent to another host, to test the way
// that a migration takes. It is emulated, so the hosts' CPUs don't matter. Decode sets Probe for it too.
func MovingProbeXML(name, uuid, arch, machine string) string {
	bios := ""
	if ProbeExpires(arch) {
		bios = `<bios rebootTimeout="60000"/>`
	}
	return `<domain type="qemu"><name>` + escape(name) + `</name><uuid>` + escape(uuid) + `</uuid>` +
		`<metadata><` + Prefix + `:probe xmlns:` + Prefix + `="` + Namespace + `"/></metadata>` +
		`<memory unit="MiB">4</memory><vcpu>1</vcpu>` + probeCPU(arch) +
		`<os><type arch="` + escape(arch) + `" machine="` + escape(machine) + `">hvm</type>` + bios + `</os>` +
		`<on_reboot>destroy</on_reboot>` +
		`<devices><controller type="usb" model="none"/><memballoon model="none"/></devices></domain>`
}

// probeCPU returns the CPU of an emulated temporary domain.
func probeCPU(arch string) string {
	if arch == "aarch64" { // The default is a 32-bit CPU, which some builds of QEMU lack.
		return `<cpu mode="custom"><model>cortex-a57</model></cpu>`
	}
	return ""
}

// ProbeExpires reports whether a running domain of MovingProbeXML ends after a minute, when its BIOS gives up booting.
func ProbeExpires(arch string) bool { return isX86(arch) }
