package domainxml

import "strings"

// ClockProbeXML is ProbeXML with a disk, without which libvirt takes no snapshot. The disk and its overlay in
// ClockSnapshotXML are files that every host has and nobody can change or remove.
func ClockProbeXML(name, uuid string) string {
	return strings.TrimSuffix(ProbeXML(name, uuid), "</domain>") +
		`<devices><disk type="file" device="disk"><driver name="qemu" type="raw"/><source file="/proc/uptime"/>` +
		`<target dev="vda" bus="virtio"/></disk></devices></domain>`
}

// ClockSnapshotXML describes a snapshot of the domain of ClockProbeXML, and leaves its name to libvirt.
const ClockSnapshotXML = `<domainsnapshot><disks><disk name="vda" snapshot="external">` +
	`<source file="/proc/version"/></disk></disks></domainsnapshot>`
