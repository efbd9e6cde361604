package libvirt

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/foundxml"
	"github.com/novaplan/novaplan/spec"
)

// CheckStart implements hypervisor.DomainInspector. It looks for the devices of the host that the definition names,
// and for the disks that a patch has added.
func (h *host) CheckStart(ctx context.Context, id string) error {
	const action = "look for its devices"
	dom, err := domainRef(id)
	var text string
	if err == nil {
		text, err = h.readDefinition(ctx, dom)
	}
	var next domainxml.Decoded
	if err == nil {
		next, err = domainxml.Decode(text)
	}
	if err != nil {
		return h.failRead(action, err)
	}
	for _, file := range next.PatchedDisks {
		if !path.IsAbs(file) || foundxml.IsDevice(file) { // readImage finds only files.
			continue
		}
		if _, err := h.readImage(ctx, file, "raw"); isFileMissing(err) {
			return h.failAs(action, hypervisor.ErrRefused, "the host lacks %s", file)
		}
	}
	patched := slices.DeleteFunc(next.OtherDevices, func(d spec.Device) bool { return d.Disk == "" })
	for _, d := range slices.Concat(next.Devices, patched) {
		if err := h.refuseDevice(hypervisor.WithMaxAge(ctx, 0), action, d); err != nil {
			return err
		}
	}
	return nil
}

// IsLocked implements hypervisor.LockProber. A copier that only reads the file is refused while another QEMU writes it.
func (h *host) IsLocked(ctx context.Context, file string) (bool, error) {
	info, err := h.HostInfo(ctx)
	if err != nil {
		return false, err
	}
	if info.System.Security == hypervisor.SecuritySELinux { // libvirt would label the file as read-only, under its guest.
		return false, fmt.Errorf("%w: locks aren't probed under SELinux", hypervisor.ErrUnsupported)
	}
	err = h.onCopier(ctx, h.helperID(), []domainxml.CopierSource{{Path: file, ReadOnly: true}},
		func(*golibvirt.Libvirt, golibvirt.Domain) error { return nil })
	if err != nil && errors.Is(sentinelFor(err, changeCall), hypervisor.ErrLocked) {
		return true, nil
	}
	return false, h.failRead("probe the lock of "+file, err)
}
