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
			h := f.Hosts[i]
			return (len(h.Barred) == 0 || h.Barred[r.Pool.Dir()] == "" && h.Barred[r.Pool.FilePool().Dir()] == "") &&
				(r.Pool.Path == "" || h.hasPool(r.Pool))
		},
		Why: func(f *Fleet, r *Request, i int) string {
			if reason := f.Hosts[i].Barred[r.Pool.Dir()]; reason != "" {
				return fmt.Sprintf("pool %s %s", r.Pool.Dir(), reason)
			}
			if files := r.Pool.FilePool().Dir(); f.Hosts[i].Barred[files] != "" {
				return fmt.Sprintf("pool %s, which is to hold its config drive, %s", files, f.Hosts[i].Barred[files])
			}
			if r.Pool.Shared && r.Pool.Traits().Files {
				return fmt.Sprintf("shared pool %s is not mounted", r.Pool.Path)
			}
			return fmt.Sprintf("pool %s is missing", r.Pool.Path)
		},
	}
}

func (h *Host) hasPool(p state.Pool) bool {
	return slices.ContainsFunc(h.Pools, func(own Pool) bool { return own.Path == p.Dir() })
}
