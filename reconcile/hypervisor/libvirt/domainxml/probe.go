package domainxml

// ProbeXML returns the XML of a temporary domain that is never started. The driver tries to migrate it to test whether
// one libvirtd can log in to another. Decode sets Probe for it, so that domain lists omit it.
func ProbeXML(name, uuid string) string {
	return `<domain type="qemu"><name>` + escape(name) + `</name><uuid>` + escape(uuid) + `</uuid>` +
		`<metadata><` + Prefix + `:probe xmlns:` + Prefix + `="` + Namespace + `"/></metadata>` +
		`<memory unit="MiB">1</memory><vcpu>1</vcpu><os><type>hvm</type></os></domain>`
}
