package libvirt

import (
	"context"
	"encoding/xml"
	"slices"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/spec"
)

// checkNewHostDevices refuses a device that is new to a domain, and that the host lacks. libvirt would take the
// definition, and fail at the guest's next start, which may be after a power cut.
func (h *host) checkNewHostDevices(
	ctx context.Context, action string, dom golibvirt.Domain, devices []spec.Device, exists bool,
) error {
	var had domainxml.Decoded
	if exists && len(devices) > 0 {
		text, err := h.readDefinition(ctx, dom)
		if err == nil {
			had, err = domainxml.Decode(text)
		}
		if err != nil {
			return h.failRead(action, err)
		}
	}
	for _, d := range devices {
		if slices.ContainsFunc(had.Devices, func(old spec.Device) bool { return old.Source() == d.Source() }) {
			continue
		}
		lacks, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (bool, error) { return lacksDevice(rpc, d) })
		if lacks {
			return h.failAs(action, hypervisor.ErrRefused, "the host lacks %s", d)
		} else if err != nil && !reply.Is(err) && hypervisor.FailedSubdriver(err) == "" {
			return h.failRead(action, err)
		}
	}
	return nil
}

// lacksDevice reports whether a host is known to lack a device.
func lacksDevice(rpc *golibvirt.Libvirt, d spec.Device) (bool, error) {
	if d.USB == "" {
		if _, err := peekDevice(rpc, d.Source()); !isFileMissing(err) {
			return false, err
		}
		return true, nil
	}
	all, _, err := rpc.ConnectListAllNodeDevices(1, uint32(golibvirt.ConnectListNodeDevicesCapUsbDev))
	if err != nil {
		return false, err
	}
	for _, device := range all {
		text, err := rpc.NodeDeviceGetXMLDesc(device.Name, 0)
		if err != nil || usbIDOf(text) == d.USB {
			return false, err
		}
	}
	return true, nil
}

// usbIDOf returns the IDs in a node device's XML, as in "046d:c52b".
func usbIDOf(text string) string {
	type id struct {
		ID string `xml:"id,attr"`
	}
	var doc struct {
		Vendor  id `xml:"capability>vendor"`
		Product id `xml:"capability>product"`
	}
	_ = xml.Unmarshal([]byte(text), &doc) // A document that can't be read matches no device.
	return strings.ReplaceAll(doc.Vendor.ID+":"+doc.Product.ID, "0x", "")
}
