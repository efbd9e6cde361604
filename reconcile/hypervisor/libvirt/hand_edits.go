package libvirt

import (
	"context"
	"errors"
	"fmt"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// libvirtVersion returns the version that the host last reported, or 0.
func (h *host) libvirtVersion() int {
	if p := h.platform.Load(); p != nil {
		return p.Libvirt
	}
	return 0
}

// readListedXML returns a domain's XML for a listing. A password that somebody has set is an edit too, so that of a
// guest that novaplan built has them, if the connection may read them.
func (h *host) readListedXML(
	ctx context.Context, dom golibvirt.Domain, flags golibvirt.DomainXMLFlags,
) (string, error) {
	text, err := h.readXML(ctx, dom, flags|golibvirt.DomainXMLSecure)
	hasSecrets := strings.Contains(text, " passwd=") || strings.Contains(text, "<cookie")
	if hasErrorCode(err, golibvirt.ErrOperationDenied) || hasErrorCode(err, golibvirt.ErrAccessDenied) ||
		hasSecrets && !domainxml.ParseDump(text).IsBuilt() {
		return h.readXML(ctx, dom, flags)
	}
	return text, err
}

// defineBuilt defines a guest that novaplan built, gives it a baseline, and makes the edits again that it is to keep.
// The baseline must be libvirt's own rendering of text, so these come in a second definition. Until then the first one
// lists them, so that an interruption loses none.
func (h *host) defineBuilt(
	ctx context.Context, dom golibvirt.Domain, def hypervisor.Definition, text string, exists bool,
) (err error) {
	var before string
	if exists {
		if before, err = h.readDefinition(ctx, dom); err != nil {
			return err
		}
	}
	saved := domainxml.ParseDump(before).Edits(h.libvirtVersion())
	edits := def.EditsToKeep(saved)
	if len(edits) > 0 {
		if text, err = (domainxml.Baseline{Pending: edits}).PutIn(text); err != nil {
			return err
		}
	}
	if err := h.defineXML(ctx, text); err != nil {
		return err
	}
	if text, err = h.readDefinition(ctx, dom); err != nil {
		return err
	}
	baseline := domainxml.ParseDump(text).AsBaseline(h.libvirtVersion())
	if len(edits) == 0 {
		err = h.setBaseline(ctx, dom, golibvirt.OptString{baseline.XML()}, golibvirt.DomainAffectConfig)
	} else {
		err = h.redoEdits(ctx, def, before, text, baseline, edits)
	}
	if err != nil || !exists {
		return err
	}
	return h.followInRunning(ctx, dom, baseline, def.DropEdits, saved)
}

// redoEdits defines text with the edits. If they don't fit it, the definition from before comes back.
func (h *host) redoEdits(
	ctx context.Context, def hypervisor.Definition, before, text string, baseline domainxml.Baseline,
	edits []hypervisor.HandEdit,
) error {
	text, err := domainxml.Redo(text, edits)
	if err == nil {
		text, err = domainxml.Place(text, def)
	}
	if err == nil {
		text, err = baseline.PutIn(text)
	}
	if err == nil {
		if err = h.defineXML(ctx, text); !reply.Is(err) {
			return err
		}
	}
	if before != "" {
		if err := h.defineXML(ctx, before); err != nil {
			return err
		}
	}
	return fmt.Errorf("%w (%s): `novaplan plan` shows the edits, and `novaplan apply` undoes them",
		hypervisor.ErrEditsRefused, err.Error())
}

// followInRunning tells a running guest's baseline of its new definition.
func (h *host) followInRunning(
	ctx context.Context, dom golibvirt.Domain, next domainxml.Baseline, undo bool, saved []hypervisor.HandEdit,
) error {
	text, err := h.readListedXML(ctx, dom, 0)
	if err != nil {
		return err
	}
	live, ok := domainxml.ParseDump(text).LiveBaseline(next, undo, saved...)
	if !ok {
		return nil
	}
	err = h.setBaseline(ctx, dom, golibvirt.OptString{live.XML()}, golibvirt.DomainAffectLive)
	if errors.Is(sentinelFor(err, readCall), hypervisor.ErrState) { // It has just stopped.
		return nil
	}
	return err
}

// setBaseline replaces a baseline, or removes it if element is nil.
func (h *host) setBaseline(
	ctx context.Context, dom golibvirt.Domain, element golibvirt.OptString, flags golibvirt.DomainModificationImpact,
) error {
	return h.do(ctx, func(rpc *golibvirt.Libvirt) error {
		return rpc.DomainSetMetadata(dom, int32(golibvirt.DomainMetadataElement), element,
			golibvirt.OptString{domainxml.BaselinePrefix}, golibvirt.OptString{domainxml.BaselineNamespace}, flags)
	})
}
