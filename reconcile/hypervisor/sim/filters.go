package sim

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// filters are those of one domain's NICs, by MAC. A host has them apart from its domains, as libvirt does.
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

// SetFilters has the host know what may pass the NICs of a domain, there or not.
func (c *conn) SetFilters(ctx context.Context, uuid string, nics []hypervisor.NIC) error {
	nics = clone(hypervisor.Definition{NICs: nics}).NICs
	_, err := call(ctx, c, "SetFilters", func(t *turn) (none, error) {
		c.host.guard(t, uuid, nics)
		return none{}, nil
	})
	return err
}

// DropFilters forgets them.
func (c *conn) DropFilters(ctx context.Context, uuid string) error {
	_, err := call(ctx, c, "DropFilters", func(t *turn) (none, error) {
		if c.host.domains[uuid] != nil {
			return none{}, fmt.Errorf("domain %s: %w: it is there", uuid, hypervisor.ErrState)
		}
		c.host.guard(t, uuid, nil)
		return none{}, nil
	})
	return err
}

// guard replaces the filters of a domain.
func (h *host) guard(t *turn, uuid string, nics []hypervisor.NIC) {
	next := filters{}
	for _, nic := range nics {
		if nic.Filter != nil {
			next[nic.MAC] = new(*nic.Filter)
		}
	}
	if d := h.domains[uuid]; d != nil && d.Power.Active() {
		d.refilter(nics)
		t.changedDomain(h, uuid)
	}
	switch had := h.filters[uuid]; {
	case len(next) > 0:
		h.filters[uuid] = next
		t.changed("filters", h.name, uuid, next)
	case had != nil:
		delete(h.filters, uuid)
		t.changed("filters", h.name, uuid, nil)
	}
}

// refilter gives a running guest's NICs their filters.
func (d *domain) refilter(nics []hypervisor.NIC) {
	def := d.active()
	def.NICs = slices.Clone(def.NICs)
	for i := range def.NICs {
		for _, nic := range nics {
			if nic.MAC == def.NICs[i].MAC {
				def.NICs[i].Filter = nic.Filter
			}
		}
	}
}

// guards refuses a guest whose filters the host doesn't have.
func (h *host) guards(def *hypervisor.Definition) error {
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
