package libvirt

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// Each NIC that is guarded has a network filter of its own (nwfilter). A changed filter takes effect at once in all
// guests that have it, and libvirt keeps one that is in use.

// SetFilters implements hypervisor.Domains.
func (h *host) SetFilters(ctx context.Context, id string, nics []hypervisor.NIC) error {
	what := "set the filters of domain " + id
	dom, err := domainRef(id)
	if err == nil {
		err = h.defineFilters(ctx, id, nics)
	}
	if err == nil {
		err = h.useFilters(ctx, dom, nics)
	}
	return h.fail(what, err, true)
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
		if noFilters(err) {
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

// noFilters reports whether libvirt said that it can't filter.
func noFilters(err error) bool {
	return saidCode(err, golibvirt.ErrNoSupport) || saidCode(err, golibvirt.ErrNoConnect)
}

// useFilters gives the NICs of a running domain their filters, where they have others or none, and forgets what no NIC
// has any more.
func (h *host) useFilters(ctx context.Context, dom golibvirt.Domain, nics []hypervisor.NIC) error {
	state, err := h.state(ctx, dom)
	if notFound(err) {
		return nil
	}
	if err != nil {
		return err
	}
	if state.active() {
		if err := h.updateNICs(ctx, dom, nics); err != nil {
			return err
		}
	}
	keep := map[string]bool{}
	for _, nic := range nics {
		if nic.Filter != nil {
			keep[domainxml.FilterName(uuidText(dom.UUID), nic.MAC)] = true
		}
	}
	if len(keep) < len(nics) {
		return h.forgetFilters(ctx, uuidText(dom.UUID), keep)
	}
	return nil
}

func (h *host) updateNICs(ctx context.Context, dom golibvirt.Domain, nics []hypervisor.NIC) error {
	text, err := ask(ctx, h, func(rpc *golibvirt.Libvirt) (string, error) { return rpc.DomainGetXMLDesc(dom, 0) })
	if err != nil {
		return err
	}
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
	what := "drop the filters of domain " + id
	dom, err := domainRef(id)
	if err != nil {
		return h.fail(what, err, true)
	}
	switch _, err := h.state(ctx, dom); {
	case err == nil:
		return h.failAs(what, hypervisor.ErrState, "it is there")
	case !notFound(err):
		return h.fail(what, err, false)
	}
	return h.fail(what, h.forgetFilters(ctx, id, nil), true)
}

// forgetFilters removes the filters of a domain but for some. A host without the means for them has none.
func (h *host) forgetFilters(ctx context.Context, id string, keep map[string]bool) error {
	filters, err := ask(ctx, h, func(rpc *golibvirt.Libvirt) ([]golibvirt.Nwfilter, error) {
		filters, _, err := rpc.ConnectListAllNwfilters(1, 0)
		return filters, err
	})
	if noFilters(err) {
		return nil
	}
	for _, f := range filters {
		if !strings.HasPrefix(f.Name, domainxml.FilterPrefix(id)) || keep[f.Name] {
			continue
		}
		undefine := func(rpc *golibvirt.Libvirt) error { return rpc.NwfilterUndefine(f) }
		if err := h.do(ctx, undefine); err != nil && !notFound(err) {
			return err
		}
	}
	return err
}

var boundTwice = regexp.MustCompile(`binding '([^']+)' already exists`)

// forgotBinding ends what a libvirtd that was killed has left of a network filter, and reports whether it was that
// which kept a guest from starting. The device is one that libvirt has just made for this guest, so nobody else has it.
func forgotBinding(rpc *golibvirt.Libvirt, err error) bool {
	if err == nil {
		return false
	}
	device := boundTwice.FindStringSubmatch(err.Error())
	if device == nil {
		return false
	}
	binding, err := rpc.NwfilterBindingLookupByPortDev(device[1])
	return err == nil && rpc.NwfilterBindingDelete(binding) == nil
}
