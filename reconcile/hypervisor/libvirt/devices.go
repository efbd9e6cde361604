package libvirt

import (
	"context"
	"encoding/xml"
	"errors"
	"path"
	"slices"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
	"github.com/novaplan/novaplan/spec"
)

var _ hypervisor.DeviceChecker = (*host)(nil)

// readOnlyFoldersSince is the first libvirt that tells virtiofsd to refuse writes. Earlier ones refuse the definition.
const readOnlyFoldersSince = 11_000_000

// fitDevices completes a definition with what only the host knows of its devices. It refuses a device that is new to
// the domain and has a problem: libvirt would take the definition, and fail at the guest's next start, which may be
// after a power cut.
func (h *host) fitDevices(
	ctx context.Context, action string, existing golibvirt.Domain, exists bool, def *hypervisor.Definition,
) (err error) {
	var had domainxml.Decoded
	if exists && len(def.Devices) > 0 {
		text, err := h.readDefinition(ctx, existing)
		if err == nil {
			had, err = domainxml.Decode(text)
		}
		if err != nil {
			return h.failRead(action, err)
		}
	}
	def.Devices = slices.Clone(def.Devices)
	for i := range def.Devices {
		d := &def.Devices[i]
		at := slices.IndexFunc(had.Devices, func(old spec.Device) bool {
			return old.Source() == d.Source() && old.ReadOnly == d.ReadOnly
		})
		if at < 0 || d.ReadOnly && existing.ID < 0 { // A guest that is off may be about to start on other mounts.
			if err := h.refuseDevice(ctx, action, *d); err != nil {
				return err
			}
		}
		switch {
		case d.Port != "":
			def.Fit.USB, err = h.listUSB(ctx)
		case d.ReadOnly:
			def.Fit.ByMounts, err = h.lacksReadOnlyFolders(ctx)
		case d.Disk == "" || d.SectorSize != 0:
		case at >= 0: // What the guest has written counts in the sectors that it was told.
			d.SectorSize = had.Devices[at].SectorSize
		default:
			d.SectorSize, err = h.findSectorSize(ctx, action, d.Disk)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// refuseDevice returns an error if a device has a problem. A host that can't say gets the benefit of the doubt, except
// where a guest might then write to a read-only folder.
func (h *host) refuseDevice(ctx context.Context, action string, d spec.Device) error {
	problem, err := h.CheckDevice(ctx, d)
	switch {
	case problem.Cure != "":
		return h.failAs(action, hypervisor.ErrRefused, "%s. %s", problem.Why, problem.Cure)
	case problem.Why != "":
		return h.failAs(action, hypervisor.ErrRefused, "%s", problem.Why)
	case !d.ReadOnly &&
		(reply.Is(err) || errors.Is(err, hypervisor.ErrNotFound) || hypervisor.FailedSubdriver(err) != ""):
		return nil
	}
	return err
}

// CheckDevice implements hypervisor.DeviceChecker.
func (h *host) CheckDevice(ctx context.Context, d spec.Device) (none hypervisor.DeviceProblem, err error) {
	if d.USB != "" {
		all, err := h.listUSB(ctx)
		if err != nil {
			return none, err
		}
		return all.Check(d), nil
	}
	_, err = readSafeguard(ctx, h, "the device "+d.Source(), func() (struct{}, error) {
		_, err := query(ctx, h, func(rpc *golibvirt.Libvirt) ([]byte, error) { return peekDevice(rpc, d.Source()) })
		if reply.Is(err) && !isFileMissing(err) { // A folder can't be read.
			err = nil
		}
		return struct{}{}, err
	})
	if errors.Is(err, hypervisor.ErrNotFound) {
		return hypervisor.MissingDevice(d), nil
	} else if err != nil || !d.ReadOnly {
		return none, err
	}
	if lacks, err := h.lacksReadOnlyFolders(ctx); err != nil || !lacks {
		return none, err
	}
	mounts, err := h.ReadMounts(ctx)
	if err != nil {
		return none, err
	}
	return mounts.CheckReadOnly(d.Folder), nil
}

func (h *host) lacksReadOnlyFolders(ctx context.Context) (bool, error) {
	info, err := h.HostInfo(hypervisor.WithMaxAge(ctx, accessLifetime))
	return info.LibvirtVersion < readOnlyFoldersSince, err
}

func (h *host) listUSB(ctx context.Context) (hypervisor.USBDevices, error) {
	return readSafeguard(ctx, h, "the USB devices", func() (hypervisor.USBDevices, error) {
		return query(ctx, h, func(rpc *golibvirt.Libvirt) (all hypervisor.USBDevices, err error) {
			nodes, _, err := rpc.ConnectListAllNodeDevices(1, uint32(golibvirt.ConnectListNodeDevicesCapUsbDev))
			for i := 0; err == nil && i < len(nodes); i++ {
				var text string
				if text, err = rpc.NodeDeviceGetXMLDesc(nodes[i].Name, 0); reply.HasCode(err, golibvirt.ErrNoNodeDevice) {
					err = nil // It was unplugged meanwhile.
				}
				all = append(all, parseUSB(text))
			}
			return all, err
		})
	})
}

// parseUSB reads a node device's XML. Its folder in sysfs is named after its port.
func parseUSB(text string) hypervisor.USBDevice {
	type id struct {
		ID string `xml:"id,attr"`
	}
	var doc struct {
		Path    string `xml:"path"`
		Bus     int    `xml:"capability>bus"`
		Number  int    `xml:"capability>device"`
		Vendor  id     `xml:"capability>vendor"`
		Product id     `xml:"capability>product"`
	}
	_ = xml.Unmarshal([]byte(text), &doc) // A document that can't be read matches no device.
	return hypervisor.USBDevice{
		ID: strings.ReplaceAll(doc.Vendor.ID+":"+doc.Product.ID, "0x", ""), Port: path.Base(doc.Path),
		Bus: doc.Bus, Number: doc.Number,
	}
}
