package libvirt

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/foundxml"
)

// changeDomain runs one RPC call that changes a domain, and wraps its error.
func (h *host) changeDomain(
	ctx context.Context, action, id string, fn func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error,
) error {
	return h.changeDomainDirectly(h.apartIfOnCeph(ctx, id), action, id, fn)
}

// changeDomainDirectly is changeDomain for a call that must not queue behind those that wait for Ceph.
func (h *host) changeDomainDirectly(
	ctx context.Context, action, id string, fn func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error,
) error {
	action = action + " domain " + id
	dom, err := domainRef(id)
	if err != nil {
		return h.failChange(action, err)
	}
	defer h.forgetDomain(dom)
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
	defer h.forgetDomain(dom)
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
	if err := h.fitDevices(ctx, action, existing, exists, &def); err != nil {
		return err
	}
	text, err := h.definitionXML(ctx, action, dom, def, exists)
	if err != nil {
		return err
	}
	if exists && len(def.Patch) > 0 {
		if err := h.checkOverlaysKept(ctx, action, dom, def.Name, text); err != nil {
			return err
		}
	}
	err = h.defineFilters(ctx, def.UUID, def.NICs)
	if err == nil && def.Stamp.Adopted {
		err = h.defineXML(ctx, text)
	} else if err == nil {
		err = h.defineBuilt(ctx, dom, def, text, exists)
	}
	if errors.Is(err, hypervisor.ErrEditsRefused) {
		return fmt.Errorf("host %s: %s: %w", h.name, action, err)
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
	if err := h.bindFilters(ctx, dom, def.NICs); err != nil || def.Stamp.Adopted {
		return h.failChange(action, err)
	}
	return h.changeDomain(ctx, "switch off autostart of", def.UUID,
		func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
			return rpc.DomainSetAutostart(dom, 0)
		})
}

// definitionXML writes the XML of a domain of ours, and edits that of an adopted one.
func (h *host) definitionXML(
	ctx context.Context, action string, dom golibvirt.Domain, def hypervisor.Definition, exists bool,
) (text string, err error) {
	var before string
	switch {
	case !def.Stamp.Adopted:
		platform, readErr := h.readPlatform(ctx)
		if readErr != nil {
			return "", h.failRead(action, readErr)
		}
		text, err = domainxml.Encode(def, *platform)
	case exists:
		if before, err = h.readDefinition(ctx, dom); err != nil {
			return "", h.failRead(action, err)
		}
		def.Patched = domainxml.PatchedIn(before, def)
		text, err = domainxml.Amend(before, def)
	default:
		if text, err = amendDocument(def); err == nil {
			text, err = defineAfterNova(text, def)
		}
	}
	if err == nil && def.Stamp.Adopted {
		text, err = h.fitMTUs(ctx, before, text, def.NICs)
	}
	if err == nil {
		text, err = domainxml.Patch(text, def)
	}
	if err == nil {
		text, err = domainxml.Place(text, def)
	}
	if err == nil {
		text, err = withPrivateDisplays(text, def.Stamp)
	}
	if err != nil {
		return "", h.failAs(action, hypervisor.ErrRefused, "%v", err)
	}
	return text, nil
}

// amendDocument returns the XML of an adopted guest that the host doesn't have. The document may be older than the
// record. It is refused unless it has the recorded disks, after those renames that concern it.
func amendDocument(def hypervisor.Definition) (string, error) {
	text, err := foundxml.Unpack(def.Found)
	if err != nil {
		return "", fmt.Errorf("the record has no usable definition of this adopted guest: %w", err)
	}
	decoded, err := domainxml.Decode(text)
	if err != nil {
		return "", err
	}
	def.Renames = slices.DeleteFunc(slices.Clone(def.Renames), func(r hypervisor.DiskRename) bool {
		return !hasDisk(decoded, r.From)
	})
	if text, err = domainxml.Amend(text, def); err != nil {
		return "", err
	}
	decoded, err = domainxml.Decode(text)
	for _, d := range def.Disks {
		if err == nil && !hasDisk(decoded, d.Path) {
			err = fmt.Errorf("the recorded definition of this adopted guest lacks its disk %s", d.Path)
		}
	}
	return text, err
}

func hasDisk(d domainxml.Decoded, file string) bool {
	return slices.ContainsFunc(d.Disks, func(t domainxml.DiskTarget) bool {
		return t.Path == file || t.Volume == path.Base(file)
	})
}

func (h *host) readXML(ctx context.Context, dom golibvirt.Domain, flags golibvirt.DomainXMLFlags) (string, error) {
	return query(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) { return rpc.DomainGetXMLDesc(dom, flags) })
}

// readDefinition returns the persistent XML of a domain, with the passwords of its displays.
func (h *host) readDefinition(ctx context.Context, dom golibvirt.Domain) (string, error) {
	return h.readXML(ctx, dom, golibvirt.DomainXMLInactive|golibvirt.DomainXMLSecure)
}

func (h *host) defineXML(ctx context.Context, text string) error {
	text, err := h.withLogins(ctx, text)
	if err != nil {
		return err
	}
	if strings.Contains(text, "rbd") {
		_, _ = h.decodeDomain(ctx, text) // It notes whether the domain is on Ceph.
	}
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
	element := golibvirt.OptString{text}
	if stamp == (hypervisor.Stamp{}) {
		element = nil
		if err := h.changeDomain(ctx, "unstamp", id, unstampSave); err != nil {
			return err
		}
		dom, _ := domainRef(id)                                        // changeDomain has checked it.
		_ = h.setBaseline(ctx, dom, nil, golibvirt.DomainAffectConfig) // It means nothing without a stamp.
	}
	err = h.setMetadata(ctx, id, element, golibvirt.DomainAffectLive|golibvirt.DomainAffectConfig)
	if errors.Is(err, hypervisor.ErrState) { // the domain isn't running
		err = h.setMetadata(ctx, id, element, golibvirt.DomainAffectConfig)
	}
	if errors.Is(err, hypervisor.ErrState) { // the domain is transient, as after a manual migration
		err = h.setMetadata(ctx, id, element, golibvirt.DomainAffectLive)
	}
	return err
}

// unstampSave removes the stamp from a managed save, from which it would come back when the guest does.
func unstampSave(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
	if saved, err := rpc.DomainHasManagedSaveImage(dom, 0); err != nil || saved == 0 {
		return err
	}
	text, err := rpc.DomainManagedSaveGetXMLDesc(dom, golibvirt.DomainXMLSecure)
	if bare, had := domainxml.WithoutStamp(text); err == nil && had {
		return rpc.DomainManagedSaveDefineXML(dom, golibvirt.OptString{bare}, 0)
	}
	return err
}

// setMetadata replaces the stamp, or removes it if element is nil.
func (h *host) setMetadata(
	ctx context.Context, id string, element golibvirt.OptString, flags golibvirt.DomainModificationImpact,
) error {
	return h.changeDomain(ctx, "stamp", id, func(rpc *golibvirt.Libvirt, dom golibvirt.Domain) error {
		return rpc.DomainSetMetadata(dom, int32(golibvirt.DomainMetadataElement), element,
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
	text, err := h.readDefinition(ctx, dom)
	if err != nil {
		return h.failRead(action, err)
	}
	if err := h.do(ctx, func(rpc *golibvirt.Libvirt) error { return undefine(rpc, dom, text) }); err != nil {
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

// undefine removes the definition text. An adopted guest's firmware variables and TPM stay on the host: its disks may
// come back from the trash, and be useless without them.
func undefine(rpc *golibvirt.Libvirt, dom golibvirt.Domain, text string) error {
	flags := golibvirt.DomainUndefineManagedSave | golibvirt.DomainUndefineSnapshotsMetadata |
		golibvirt.DomainUndefineCheckpointsMetadata
	if !domainxml.IsAdopted(text) {
		return rpc.DomainUndefineFlags(dom, flags|golibvirt.DomainUndefineNvram)
	}
	if strings.Contains(text, "<backend type='emulator'") {
		keep, err := keepTPM(rpc, text)
		if err != nil {
			return err
		}
		flags |= keep
	}
	return rpc.DomainUndefineFlags(dom, flags|golibvirt.DomainUndefineKeepNvram)
}

// keepTPM returns the flag that keeps a TPM's state. Before libvirt 8.9 there is none, so it changes the definition.
func keepTPM(rpc *golibvirt.Libvirt, text string) (golibvirt.DomainUndefineFlagsValues, error) {
	switch version, err := rpc.ConnectGetLibVersion(); {
	case err != nil, version >= 8_009_000:
		return golibvirt.DomainUndefineKeepTpm, err
	case version < 7_000_000:
		return 0, fmt.Errorf("%w: libvirt before 7.0 would delete the guest's TPM", hypervisor.ErrUnsupported)
	}
	text, err := domainxml.KeepTPM(text)
	if err == nil {
		_, err = rpc.DomainDefineXMLFlags(text, 0)
	}
	return 0, err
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
