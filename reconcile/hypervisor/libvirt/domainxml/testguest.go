package domainxml

import (
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/capsxml"
)

// TestGuestXML returns the XML of a temporary domain without disks or network, which stops as soon as its BIOS has
// found nothing to boot. It is marked as a probe, so that domain lists omit it.
func TestGuestXML(virtType, uuid string, host capsxml.Platform) string {
	var machine, bios string
	if host.Machine != "" {
		machine = ` machine="` + escape(host.Machine) + `"`
	}
	if isX86(host.Arch) {
		bios = `<bios rebootTimeout="0"/>`
	}
	return `<domain type="` + escape(virtType) + `"><name>np-probe-kvm</name><uuid>` + escape(uuid) + `</uuid>` +
		`<metadata><` + Prefix + `:probe xmlns:` + Prefix + `="` + Namespace + `"/></metadata>` +
		`<memory unit="MiB">32</memory><vcpu>1</vcpu><os><type` + machine + `>hvm</type>` + bios + `</os>` +
		defaultCPU(hypervisor.Definition{VirtType: virtType, Arch: host.Arch}, host) +
		`<on_reboot>destroy</on_reboot>` +
		`<devices><controller type="usb" model="none"/><memballoon model="none"/></devices></domain>`
}
