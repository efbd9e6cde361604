package libvirt

import (
	"context"
	"errors"
	"fmt"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// changeDomain runs one RPC call that changes a domain, and wraps its error.
func (h *host) changeDomain(
	ctx context.Context, action, id string, fn func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error,
) error {
	action = action + " domain " + id
	dom, err := domainRef(id)
	if err != nil {
		return h.failChange(action, err)
	}
	return h.failChange(action, h.do(ctx, func(rpc *golibvirt.Libvirt) error { return fn(rpc, dom) }))
}

// DefineDomain implements hypervisor.Domains. A domain that exists keeps its name: libvirt can't rename one
// that runs, and nothing depends on names.
func (h *host) DefineDomain(ctx context.Context, def hypervisor.Definition) error {
	action := "define domain " + def.UUID
	dom, err := domainRef(def.UUID)
	if err != nil {
		return h.failChange(action, err)
	}
	existing, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (golibvirt.Domain, error) {
		return rpc.DomainLookupByUUID(dom.UUID)
	})
	exists := err == nil
	switch {
	case exists:
		def.Name = existing.Name
	case !isNotFound(err):
		return h.failRead(action, err)
	}
	platform, err := h.readPlatform(ctx)
	if err != nil {
		return h.failRead(action, err)
	}
	text, err := domainxml.Encode(def, *platform)
	if err == nil {
		text, err = domainxml.Patch(text, def)
	}
	if err != nil {
		return h.failAs(action, hypervisor.ErrRefused, "%v", err)
	}
	err = h.defineFilters(ctx, def.UUID, def.NICs)
	if err == nil {
		err = h.defineXML(ctx, text)
	}
	if err != nil {
		if !exists && errors.As(err, new(golibvirt.Error)) {
			_ = h.undefineFilters(ctx, def.UUID, nil) // no UndefineDomain will follow to remove them
		}
		if libvirtErr := new(golibvirt.Error); errors.As(err, libvirtErr) && h.isNameTaken(ctx, def.Name, dom.UUID) {
			return h.failAs(action, hypervisor.ErrExists, "another domain has the name %s", def.Name)
		}
		return h.failChange(action, err)
	}
	if !exists {
		return nil // a new domain has autostart off
	}
	if err := h.bindFilters(ctx, dom, def.NICs); err != nil {
		return h.failChange(action, err)
	}
	return h.changeDomain(ctx, "switch off autostart of", def.UUID,
		func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
			return rpc.DomainSetAutostart(dom, 0)
		})
}

func (h *host) defineXML(ctx context.Context, text string) error {
	return h.do(ctx, func(rpc *golibvirt.Libvirt) error {
		_, err := rpc.DomainDefineXMLFlags(text, 0)
		return err
	})
}

// isNameTaken reports whether a domain with another UUID has the name. libvirt has no distinct error code for this
// conflict.
func (h *host) isNameTaken(ctx context.Context, name string, id golibvirt.UUID) bool {
	other, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (golibvirt.Domain, error) {
		return rpc.DomainLookupByName(name)
	})
	return err == nil && other.UUID != id
}

// SetStamp implements hypervisor.Domains.
func (h *host) SetStamp(ctx context.Context, id string, stamp hypervisor.Stamp) error {
	text, err := domainxml.StampXML(stamp)
	if err != nil {
		return h.failAs("stamp domain "+id, hypervisor.ErrRefused, "%v", err)
	}
	err = h.setMetadata(ctx, id, text, golibvirt.DomainAffectLive|golibvirt.DomainAffectConfig)
	if errors.Is(err, hypervisor.ErrState) { // the domain isn't running
		err = h.setMetadata(ctx, id, text, golibvirt.DomainAffectConfig)
	}
	if errors.Is(err, hypervisor.ErrState) { // the domain is transient, as after a manual migration
		err = h.setMetadata(ctx, id, text, golibvirt.DomainAffectLive)
	}
	return err
}

func (h *host) setMetadata(ctx context.Context, id, text string, flags golibvirt.DomainModificationImpact) error {
	return h.changeDomain(ctx, "stamp", id, func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		return rpc.DomainSetMetadata(dom, int32(golibvirt.DomainMetadataElement), golibvirt.OptString{text},
			golibvirt.OptString{domainxml.Prefix}, golibvirt.OptString{domainxml.Namespace}, flags)
	})
}

// UndefineDomain implements hypervisor.Domains. libvirt would undefine a running domain and leave it running as a
// transient one, so the state is checked first. If the domain is started between the check and the call, its definition
// is restored.
func (h *host) UndefineDomain(ctx context.Context, id string) error {
	action := "undefine domain " + id
	dom, err := domainRef(id)
	if err != nil {
		return h.failChange(action, err)
	}
	state, err := h.readState(ctx, dom)
	if err != nil {
		return h.failRead(action, err)
	}
	if state.isActive() {
		return h.failAs(action, hypervisor.ErrState, "it runs")
	}
	text, err := query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) {
		return rpc.DomainGetXMLDesc(dom, golibvirt.DomainXMLInactive|golibvirt.DomainXMLSecure)
	})
	if err != nil {
		return h.failRead(action, err)
	}
	err = h.do(ctx, func(rpc *golibvirt.Libvirt) error {
		return rpc.DomainUndefineFlags(dom, golibvirt.DomainUndefineManagedSave|golibvirt.DomainUndefineNvram|
			golibvirt.DomainUndefineSnapshotsMetadata|golibvirt.DomainUndefineCheckpointsMetadata)
	})
	if err != nil {
		return h.failChange(action, err)
	}
	if err := h.confirmUndefined(ctx, action, dom, text); err != nil {
		return err
	}
	if strings.Contains(text, "<filterref") {
		_ = h.undefineFilters(ctx, id, nil) // the domain is gone even if this fails
	}
	return nil
}

func (h *host) confirmUndefined(ctx context.Context, action string, dom golibvirt.Domain, text string) error {
	_, err := h.readState(ctx, dom)
	switch {
	case err == nil:
	case isNotFound(err):
		return nil
	default:
		// The domain is undefined, but it may have been started just before. Only another observation can show that.
		return fmt.Errorf("host %s: %s: %w: %w", h.name, action, hypervisor.ErrUnknown, err)
	}
	if err := h.defineXML(ctx, text); err != nil {
		return h.failChange(action+": put back the definition of what was started meanwhile", err)
	}
	return h.failAs(action, hypervisor.ErrState, "it was started meanwhile")
}
