package libvirt

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/xml"
	"errors"
	"slices"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

func (h *host) moveDisks(action, id string, fn func(golibvirt.Domain) error) error {
	dom, err := domainRef(id)
	if err == nil {
		err = fn(dom)
	}
	return h.failChange(action+" of domain "+id, err)
}

// MirrorDisk implements hypervisor.DiskMoves.
func (h *host) MirrorDisk(
	ctx context.Context, id string, m hypervisor.Mirror, progress func(hypervisor.JobProgress),
) error {
	ctx = h.apartIfOnCeph(ctx, id, m.From, m.To)
	return h.moveDisks("mirror "+m.From, id, func(dom golibvirt.Domain) error {
		if err := h.do(ctx, func(rpc *golibvirt.Libvirt) error { return activateDisks(rpc, dom) }); err != nil {
			return err
		}
		return h.syncMirror(ctx, dom, m, progress)
	})
}

// PivotDisk implements hypervisor.DiskMoves.
func (h *host) PivotDisk(ctx context.Context, id string, m hypervisor.Mirror) error {
	ctx = h.apartIfOnCeph(ctx, id, m.From, m.To)
	return h.moveDisks("make "+m.To+" a disk", id, func(dom golibvirt.Domain) error {
		return h.pivotDisk(ctx, dom, m)
	})
}

// RepointDisks implements hypervisor.DiskMoves.
func (h *host) RepointDisks(ctx context.Context, id string, files []hypervisor.DiskRename) error {
	return h.moveDisks("change the disks", id, func(dom golibvirt.Domain) error {
		text, err := h.readDefinition(ctx, dom)
		if err != nil {
			return err
		}
		edited, err := h.repointed(ctx, text, files)
		if err == nil {
			edited, err = domainxml.Unslice(edited, files)
		}
		if err != nil || edited == text {
			return err
		}
		if edited, err = domainxml.FollowChange(text, edited, false); err != nil {
			return err
		}
		return h.defineXML(ctx, edited)
	})
}

// ExportDomain implements hypervisor.DiskMoves.
func (h *host) ExportDomain(
	ctx context.Context, id string, files []hypervisor.DiskRename,
) (exported hypervisor.Exported, err error) {
	dom, err := domainRef(id)
	if err == nil {
		exported, err = h.exportDomain(ctx, dom, files)
	}
	return exported, h.failRead("read the definition of domain "+id, err)
}

// SetAutostart implements hypervisor.DiskMoves.
func (h *host) SetAutostart(ctx context.Context, id string, on bool) error {
	var value int32
	if on {
		value = 1
	}
	return h.changeDomain(ctx, "set autostart of", id, func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		return rpc.DomainSetAutostart(dom, value)
	})
}

// repointed returns text with the renames that apply to it.
func (h *host) repointed(ctx context.Context, text string, files []hypervisor.DiskRename) (string, error) {
	decoded, err := h.decodeDomain(ctx, text)
	if err != nil {
		return "", err
	}
	byDevice := map[string]string{}
	for _, disk := range decoded.Disks {
		if i := slices.IndexFunc(files, func(f hypervisor.DiskRename) bool { return f.From == disk.Path }); i >= 0 {
			byDevice[disk.Dev] = files[i].To
		}
	}
	if text, err = domainxml.Repoint(text, byDevice); err != nil {
		return "", err
	}
	return domainxml.FitDrivers(text, files) // A pivot may have changed the path already.
}

// readMigratableXML returns the domain's XML as a migration sends it, with passwords. The disks that it takes along are
// named by their files and have no backing chain, but still have their paths at the source.
func (h *host) readMigratableXML(
	ctx context.Context, dom golibvirt.Domain, extra golibvirt.DomainXMLFlags, files []hypervisor.DiskRename,
) (string, error) {
	text, err := h.readXML(ctx, dom, golibvirt.DomainXMLMigratable|golibvirt.DomainXMLSecure|extra)
	if err != nil {
		return "", err
	}
	same := make([]hypervisor.DiskRename, len(files))
	for i, f := range files {
		same[i] = hypervisor.DiskRename{From: f.From, To: f.From}
	}
	return h.repointed(ctx, text, same)
}

// exportDomain is hypervisor.DiskMoves.ExportDomain.
func (h *host) exportDomain(
	ctx context.Context, dom golibvirt.Domain, files []hypervisor.DiskRename,
) (hypervisor.Exported, error) {
	text, err := h.readDefinition(ctx, dom)
	if err == nil {
		text, err = h.repointed(ctx, text, files)
	}
	if err != nil {
		return hypervisor.Exported{}, err
	}
	var doc struct {
		TPM struct {
			Type string `xml:"type,attr"`
		} `xml:"devices>tpm>backend"`
	}
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, err = w.Write([]byte(text))
	err = errors.Join(err, w.Close(), xml.Unmarshal([]byte(text), &doc))
	return hypervisor.Exported{Document: packed.Bytes(), TPM: doc.TPM.Type == "emulator"}, err
}
