package domainxml

import "strings"

// LeaseProbeXML is MovingProbeXML with a writable disk, whose lease the host's lock manager takes when the probe runs.
// Its name doesn't begin like those of the idle probes that a migration destroys.
func LeaseProbeXML(uuid, arch, machine, disk string) string {
	return strings.Replace(MovingProbeXML("np-lease-probe", uuid, arch, machine),
		"<devices>", "<devices>"+CopierSource{Path: disk}.xml(CopierDisk(0)), 1)
}

// FileProbeXML is ProbeXML with a file as its disk, which libvirt then lets a client read.
func FileProbeXML(name, uuid, file string) string {
	return strings.TrimSuffix(ProbeXML(name, uuid), "</domain>") +
		"<devices>" + CopierSource{Path: file, ReadOnly: true}.xml(CopierDisk(0)) + "</devices></domain>"
}
