package port

import (
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/spec"
)

// Name returns the name of the i-th NIC of an instance: its label, or one derived from its position.
func Name(n spec.NIC, i int) string {
	if n.Name != "" {
		return n.Name
	}
	if i == 0 {
		return "nic0" // The common case needs no allocation.
	}
	return "nic" + strconv.Itoa(i)
}

// InRecordedOrder returns the NICs of a block in the order of the recorded ones. NICs are matched by label, wherever
// their blocks stand, and the rest in sequence. If the counts differ, the block's order is kept.
func InRecordedOrder(in *spec.Instance, have []state.NIC) []spec.NIC {
	inPlace := func(i int) bool { return Name(in.NICs[i], i) == have[i].Name }
	if len(in.NICs) != len(have) {
		return in.NICs
	}
	first := 0
	for first < len(have) && inPlace(first) {
		first++
	}
	if first == len(have) {
		return in.NICs
	}
	left := slices.Clone(in.NICs)
	for i := range left {
		left[i].Name = Name(left[i], i)
	}
	ordered, missing := make([]spec.NIC, len(have)), []int(nil)
	for i := range have {
		at := slices.IndexFunc(left, func(n spec.NIC) bool { return n.Name == have[i].Name })
		if at < 0 {
			missing = append(missing, i)
			continue
		}
		ordered[i] = left[at]
		left = slices.Delete(left, at, at+1)
	}
	for n, i := range missing {
		ordered[i] = left[n]
	}
	return ordered
}

// ApplySecurity copies the security groups and port security of a block into the instance b.
func ApplySecurity(given *input.Given, in *spec.Instance, b *state.Instance) {
	b.Security = &state.Security{Closed: len(in.SecurityGroups) > 0, Rules: given.SecurityRules(in)}
	if len(in.NICs) != len(b.NICs) {
		return
	}
	for i, n := range InRecordedOrder(in, b.NICs) {
		if nic := withPortSecurity(in, b.NICs[i], n); nic != b.NICs[i] {
			b.NICs = slices.Clone(b.NICs)
			b.NICs[i] = nic
		}
	}
}

// ReapplySecurity is ApplySecurity for an existing instance. One that predates security groups stays unfiltered until
// its block configures filtering.
func ReapplySecurity(given *input.Given, in *spec.Instance, b *state.Instance) {
	if (configuresSecurity(in) || b.Security != nil) && !in.Ignores("security_groups") {
		ApplySecurity(given, in, b)
	}
}

// IsSecurityCurrent is a quick test that ReapplySecurity would leave an instance as it is. It may return false for
// settings that differ only in spelling.
func IsSecurityCurrent(given *input.Given, in *spec.Instance, have *state.Instance) bool {
	s := have.Security
	if s == nil {
		return !configuresSecurity(in)
	}
	return !s.Unsure && s.Closed == (len(in.SecurityGroups) > 0) && slices.Equal(s.Rules, given.SecurityRules(in)) &&
		slices.EqualFunc(have.NICs, InRecordedOrder(in, have.NICs), func(nic state.NIC, n spec.NIC) bool {
			return withPortSecurity(in, nic, n) == nic
		})
}

// IsFiltered reports whether one of an instance's NICs has port security.
func IsFiltered(in *state.Instance) bool { return slices.ContainsFunc(in.NICs, in.Guards) }

// WantsFilters reports whether a block gives one of its NICs port security. have is nil for a new instance.
func WantsFilters(in *spec.Instance, have *state.Instance) bool {
	if have != nil && (have.Security == nil && !configuresSecurity(in) || in.Ignores("security_groups")) {
		return IsFiltered(have) // ReapplySecurity leaves it as it is.
	}
	return slices.ContainsFunc(in.NICs, func(n spec.NIC) bool { return n.PortSecurity != spec.PortSecurityOff })
}

func configuresSecurity(in *spec.Instance) bool {
	return len(in.SecurityGroups) > 0 || slices.ContainsFunc(in.NICs, spec.NIC.Guarded)
}

func withPortSecurity(in *spec.Instance, nic state.NIC, n spec.NIC) state.NIC {
	// The block may name the tenant's own network while the NIC is still on a shared one.
	if tenant := in.Address.Tenant(); tenant != "" && nic.Network.Tenant() != tenant {
		n = spec.NIC{}
	}
	nic.Open, nic.Allowed = n.PortSecurity == spec.PortSecurityOff, strings.Join(n.AllowedAddresses, " ")
	return nic
}
