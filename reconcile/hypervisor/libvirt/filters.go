package libvirt

import (
	"context"
	"encoding/xml"
	"fmt"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

// Each filtered NIC has its own network filter (nwfilter). A change to a filter takes effect at once in every guest
// that uses it, and libvirt refuses to remove a filter that is in use.

// SetFilters implements hypervisor.Domains.
func (h *host) SetFilters(ctx context.Context, id string, nics []hypervisor.NIC) error {
	action := "set the filters of domain " + id
	dom, err := domainRef(id)
	if err == nil {
		err = h.defineFilters(ctx, id, nics)
	}
	if err == nil {
		err = h.bindFilters(ctx, dom, nics)
	}
	return h.failChange(action, err)
}

func (h *host) defineFilters(ctx context.Context, id string, nics []hypervisor.NIC) error {
	for _, nic := range nics {
		if nic.Filter == nil {
			continue
		}
		text, err := domainxml.FilterXML(id, nic)
		if err != nil {
			return err
		}
		err = h.do(ctx, func(rpc *golibvirt.Libvirt) error {
			_, err := rpc.NwfilterDefineXML(text)
			return err
		})
		if isSubdriverMissing(err) {
			return fmt.Errorf("%w: libvirt has no network filters there: install its nwfilter driver, "+
				"or write port_security = false in the nic blocks of what runs there: %w",
				hypervisor.ErrUnsupported, err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// bindFilters binds the NICs of a running domain to their filters where necessary, and removes filters that no NIC uses
// any more.
func (h *host) bindFilters(ctx context.Context, dom golibvirt.Domain, nics []hypervisor.NIC) error {
	state, err := h.readState(ctx, dom)
	if isNotFound(err) {
		return nil
	}
	if err != nil {
		return err
	}
	id, keep := uuidText(dom.UUID), map[string]bool{}
	if state.isActive() {
		text, err := h.readXML(ctx, dom, 0)
		if err == nil {
			err = h.updateNICFilters(ctx, dom, text, nics)
		}
		if err != nil {
			return err
		}
		live, _ := domainxml.Decode(text) // It has just been parsed.
		for _, mac := range live.MACs {   // A NIC that the guest hasn't released still uses its filter.
			keep[domainxml.FilterName(id, mac)] = true
		}
	}
	for _, nic := range nics {
		keep[domainxml.FilterName(id, nic.MAC)] = nic.Filter != nil
	}
	return h.undefineFilters(ctx, id, keep)
}

func (h *host) updateNICFilters(ctx context.Context, dom golibvirt.Domain, text string, nics []hypervisor.NIC) error {
	changed, err := domainxml.Refilter(text, uuidText(dom.UUID), nics)
	if err != nil {
		return err
	}
	for _, nic := range changed {
		err := h.do(ctx, func(rpc *golibvirt.Libvirt) error {
			return rpc.DomainUpdateDeviceFlags(dom, nic, golibvirt.DomainDeviceModifyFlags(golibvirt.DomainAffectLive))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// DropFilters implements hypervisor.Domains.
func (h *host) DropFilters(ctx context.Context, id string) error {
	action := "drop the filters of domain " + id
	dom, err := domainRef(id)
	if err != nil {
		return h.failChange(action, err)
	}
	switch _, err := h.readState(ctx, dom); {
	case err == nil:
		return h.failAs(action, hypervisor.ErrState, "it is there")
	case !isNotFound(err):
		return h.failRead(action, err)
	}
	return h.failChange(action, h.undefineFilters(ctx, id, nil))
}

// undefineFilters removes a domain's filters except those named in keep. A host without an nwfilter driver has none to
// remove.
func (h *host) undefineFilters(ctx context.Context, id string, keep map[string]bool) error {
	filters, err := query(ctx, h, func(rpc *golibvirt.Libvirt) ([]golibvirt.Nwfilter, error) {
		filters, _, err := rpc.ConnectListAllNwfilters(1, 0)
		return filters, err
	})
	if isSubdriverMissing(err) {
		return nil
	}
	for _, f := range filters {
		if !strings.HasPrefix(f.Name, domainxml.FilterPrefix(id)) || keep[f.Name] {
			continue
		}
		undefine := func(rpc *golibvirt.Libvirt) error { return rpc.NwfilterUndefine(f) }
		if err := h.do(ctx, undefine); err != nil && !isNotFound(err) {
			return err
		}
	}
	return err
}

// isBindingTaken reports whether a start failed because the name of the guest's new tap device is still bound to a
// filter. A killed libvirtd leaves such bindings behind.
func isBindingTaken(err error) bool {
	return reply.Matches(err, golibvirt.ErrOperationFailed, reply.FromNWFilter)
}

// deleteStaleBindings deletes the bindings of our filters that no guest uses. The lock keeps a second caller from
// deleting a binding that a guest has made since the first one freed its name.
func (h *host) deleteStaleBindings(rpc *golibvirt.Libvirt) {
	h.bindingsMu.Lock()
	defer h.bindingsMu.Unlock()
	bindings, _, _ := rpc.ConnectListAllNwfilterBindings(1, 0) // the next start reports what remains wrong
	for _, binding := range bindings {
		if isBindingStale(rpc, binding) {
			_ = rpc.NwfilterBindingDelete(binding)
		}
	}
}

// isBindingStale reports whether a binding is ours and its owner certainly doesn't have the device.
func isBindingStale(rpc *golibvirt.Libvirt, binding golibvirt.NwfilterBinding) bool {
	var doc struct {
		Owner string `xml:"owner>uuid"`
	}
	text, err := rpc.NwfilterBindingGetXMLDesc(binding, 0)
	if err != nil || xml.Unmarshal([]byte(text), &doc) != nil {
		return false
	}
	owner, err := domainRef(doc.Owner)
	if err != nil || !strings.HasPrefix(binding.Filtername, domainxml.FilterPrefix(doc.Owner)) {
		return false
	}
	text, err = rpc.DomainGetXMLDesc(owner, 0)
	return isNotFound(err) || err == nil && !strings.Contains(text, "'"+binding.Portdev+"'")
}
