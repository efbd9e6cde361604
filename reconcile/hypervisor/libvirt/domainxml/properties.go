package domainxml

import (
	"encoding/xml"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// image is what an image's properties say of the machine that it runs on; the names are Nova's. docs/language.md lists
// them.
type image map[string]string

// is reports whether a property has a value.
func (p image) is(name, value string) bool { return strings.EqualFold(p[name], value) }

// or returns a property, or what holds without it.
func (p image) or(name, otherwise string) string { return firstOf(strings.ToLower(p[name]), otherwise) }

func (p image) windows() bool { return p.is("os_type", "windows") }

// hyperVFeatures are what KVM offers on every processor of today. QEMU refuses to start a guest with one that is
// missing. See "Hyper-V Enlightenments" in its documentation.
var hyperVFeatures = []string{
	"relaxed", "vapic", "spinlocks", "vpindex", "runtime", "synic", "stimer", "frequencies", "tlbflush", "ipi",
}

func (p image) hyperV(def hypervisor.Definition) *hyperV {
	if !p.windows() || def.VirtType != "kvm" || !isX86(def.Arch) {
		return nil
	}
	all := &hyperV{}
	for _, name := range hyperVFeatures {
		f := hyperVFeature{XMLName: xml.Name{Local: name}, State: "on"}
		if name == "spinlocks" {
			f.Retries = 8191
		}
		all.Features = append(all.Features, f)
	}
	return all
}

// controllers are those that libvirt would choose another model of, or add none for.
func (p image) controllers(def hypervisor.Definition) []controller {
	if !hasSCSI(def) {
		return nil
	}
	return []controller{{Type: "scsi", Index: "0", Model: p.or("hw_scsi_model", "virtio-scsi")}}
}

// secureBoot chooses among the UEFI firmwares of a host. libvirt would take one that starts nothing but what Microsoft
// has signed.
func (p image) secureBoot() *firmwareFeatures {
	switch p.or("os_secure_boot", "disabled") {
	case "required":
		return &firmwareFeatures{[]firmwareFeature{{"yes", "secure-boot"}, {"yes", "enrolled-keys"}}}
	case "optional": // whatever the host has
		return nil
	}
	return &firmwareFeatures{[]firmwareFeature{{"no", "secure-boot"}}}
}

func (p image) watchdog() *watchdog {
	if action := p.or("hw_watchdog_action", "disabled"); action != "disabled" {
		return &watchdog{Model: "i6300esb", Action: action}
	}
	return nil
}

// queues gives a virtio card one queue for each vCPU: with one, a single vCPU handles all of its packets.
func (p image) queues(model string, vcpus int) *ifaceQueue {
	if model != "virtio" || vcpus < 2 || !p.is("hw_vif_multiqueue_enabled", "true") {
		return nil
	}
	const most = 256 // of a tap device
	return &ifaceQueue{Name: "vhost", Queues: min(vcpus, most)}
}
