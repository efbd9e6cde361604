package sim

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// filters are the network filters of one domain, by MAC. As in libvirt, a host stores them separately from its domains.
type filters = map[string]*hypervisor.Filter

func filterValues(f filters) map[string]hypervisor.Filter {
	if f == nil {
		return nil
	}
	values := make(map[string]hypervisor.Filter, len(f))
	for mac, filter := range f {
		values[mac] = *filter
	}
	return values
}

// SetFilters sets the network filters of a domain, which need not exist on the host.
func (c *conn) SetFilters(ctx context.Context, uuid string, nics []hypervisor.NIC) error {
	nics = cloneDefinition(hypervisor.Definition{NICs: nics}).NICs
	_, err := call(ctx, c, "SetFilters", func(t *txn) (none, error) {
		c.host.setFilters(t, uuid, nics)
		return none{}, nil
	})
	return err
}

// DropFilters removes the filters of a domain that isn't on the host.
func (c *conn) DropFilters(ctx context.Context, uuid string) error {
	_, err := call(ctx, c, "DropFilters", func(t *txn) (none, error) {
		if c.host.domains[uuid] != nil {
			return none{}, fmt.Errorf("domain %s: %w: it is there", uuid, hypervisor.ErrState)
		}
		c.host.setFilters(t, uuid, nil)
		return none{}, nil
	})
	return err
}

// setFilters replaces the filters of a domain.
func (h *host) setFilters(t *txn, uuid string, nics []hypervisor.NIC) {
	next := filters{}
	for _, nic := range nics {
		if nic.Filter != nil {
			next[nic.MAC] = new(*nic.Filter)
		}
	}
	if d := h.domains[uuid]; d != nil && d.Power.Active() {
		d.applyFilters(nics)
		t.logDomain(h, uuid)
	}
	switch had := h.filters[uuid]; {
	case len(next) > 0:
		h.filters[uuid] = next
		t.logChange("filters", h.name, uuid, next)
	case had != nil:
		delete(h.filters, uuid)
		t.logChange("filters", h.name, uuid, nil)
	}
}

// applyFilters updates the filters on a running guest's NICs.
func (d *domain) applyFilters(nics []hypervisor.NIC) {
	def := d.currentDef()
	def.NICs = slices.Clone(def.NICs)
	for i := range def.NICs {
		for _, nic := range nics {
			if nic.MAC == def.NICs[i].MAC {
				def.NICs[i].Filter = nic.Filter
			}
		}
	}
}

// checkFilters returns an error if the host lacks a filter that the definition needs.
func (h *host) checkFilters(def *hypervisor.Definition) error {
	for _, nic := range def.NICs {
		if _, has := h.filters[def.UUID][nic.MAC]; nic.Filter != nil && !has {
			return fmt.Errorf("%w: %s has no filter for NIC %s", hypervisor.ErrRefused, h.name, nic.MAC)
		}
	}
	return nil
}

func restoreFilters(h *host, c change) error {
	delete(h.filters, c.ID)
	if c.Value == nil {
		return nil
	}
	f := filters{}
	err := json.Unmarshal(c.Value, &f)
	h.filters[c.ID] = f
	return err
}
