package placement

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
)

// pool passes hosts that have the instance's storage pool, and can use it.
func pool() Filter {
	return Filter{
		Name: "pool", Static: true,
		Passes: func(f *Fleet, r *Request, i int) bool {
			return f.Hosts[i].Barred[r.Pool.Dir()] == "" && (r.Pool.Path == "" || f.Hosts[i].hasPool(r.Pool))
		},
		Why: func(f *Fleet, r *Request, i int) string {
			if reason := f.Hosts[i].Barred[r.Pool.Dir()]; reason != "" {
				return fmt.Sprintf("pool %s %s", r.Pool.Dir(), reason)
			}
			if r.Pool.Shared {
				return fmt.Sprintf("shared pool %s is not mounted", r.Pool.Path)
			}
			return fmt.Sprintf("pool %s is missing", r.Pool.Path)
		},
	}
}

func (h *Host) hasPool(p state.Pool) bool {
	return slices.ContainsFunc(h.Pools, func(own Pool) bool { return own.Path == p.Dir() })
}
