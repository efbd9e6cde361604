package api

import (
	"fmt"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// checkTargets rejects -target and -exclude addresses that none of the specs has. Otherwise a typo would select or
// exclude nothing and appear to have worked.
func checkTargets(opts plan.Options, specs ...*spec.Spec) error {
	if len(opts.Target)+len(opts.Exclude) == 0 {
		return nil
	}
	known := map[spec.Address]bool{}
	for _, s := range specs {
		if s != nil {
			collectAddresses(known, s)
		}
	}
	if err := checkTargetList("-target", opts.Target, known); err != nil {
		return err
	}
	return checkTargetList("-exclude", opts.Exclude, known)
}

// selectableBlocks returns the blocks in force that the options of a plan may name. Those of the host stack may name
// any guest, because its drains move them all.
func selectableBlocks(st state.State, opts plan.Options) *spec.Spec {
	if opts.Tenant == "" && !opts.Destroy || len(opts.Target)+len(opts.Exclude) == 0 {
		return st.Whole()
	}
	return st.Part(opts.Tenant)
}

func checkTargetList(flag string, list []spec.Address, known map[spec.Address]bool) error {
	for _, a := range list {
		if known[a] {
			continue
		}
		e := &wire.Error{
			Code:    wire.CodeNotFound,
			Message: fmt.Sprintf("%s %s: there is no %s, neither in the spec nor in the record", flag, a, a),
		}
		if best := nearestAddress(a, known); best != "" {
			e.Detail = []string{"Did you mean " + string(best) + "?"}
		}
		return e
	}
	return nil
}

// nearestAddress returns the known address that is most similar to a, or "" if none is close.
func nearestAddress(a spec.Address, known map[spec.Address]bool) spec.Address {
	if known[a.Block()] {
		return a.Block()
	}
	const maxTypos = 3
	typos := func(other spec.Address) int { return phrase.Typos(string(a), string(other)) }
	best, _ := phrase.Nearest(slices.Sorted(maps.Keys(known)), maxTypos, typos)
	return best
}

// collectAddresses adds every address in s to known, both with and without its index, and the modules around it.
func collectAddresses(known map[spec.Address]bool, s *spec.Spec) {
	note := func(a spec.Address) {
		known[a], known[a.Block()] = true, true
		for module := range a.Modules() {
			known[module] = true
		}
	}
	for b := range s.Heads() {
		note(b.Address)
	}
	for _, m := range s.Moved {
		note(m.From)
		note(m.To)
	}
	for _, r := range s.Removed {
		note(r.From)
	}
}
