package planner

import (
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// respelled returns a proposal with everything written in one way. The paths of pools stay as the record has them,
// which names files by them.
func respelled(st state.State, proposed *spec.Spec) *spec.Spec {
	s := proposed.Canonical()
	for i := range s.Pools {
		if path := st.PoolPath(s.Pools[i].Path); path != s.Pools[i].Path {
			s.Pools = slices.Clone(s.Pools)
			s.Pools[i].Path = path
		}
	}
	return s
}

// sameAddresses compares two lists of addresses with blanks between them, in whatever order and spelling.
func sameAddresses(a, b string) bool {
	return a == b || slices.Equal(addressesIn(a), addressesIn(b))
}

func addressesIn(list string) []string {
	all := strings.Fields(list)
	for i := range all {
		all[i] = spec.CanonicalIP(all[i])
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// canonicalRules writes the subnets of recorded rules in the usual way; see spec.SecurityRule.String.
func canonicalRules(rules []string) []string {
	fresh := slices.Clone(rules)
	for i, rule := range fresh {
		if at := strings.LastIndexByte(rule, ' '); at >= 0 {
			fresh[i] = rule[:at+1] + spec.CanonicalIP(rule[at+1:])
		}
	}
	return fresh
}
