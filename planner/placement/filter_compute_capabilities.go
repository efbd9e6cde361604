package placement

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// computeCapabilities passes hosts that meet every `capabilities:a:b` extra spec of the flavor. A host without that
// capability is rejected. An unscoped key counts only if the host has such a capability, and other scopes are ignored.
func computeCapabilities() Filter {
	return extraSpecsFilter("compute_capabilities", unmetCapability)
}

// extraSpecsFilter passes hosts that meet every extra spec of the flavor. unmetSpec returns why a host fails one extra
// spec, or "".
func extraSpecsFilter(name string, unmetSpec func(h *Host, key, wanted string) string) Filter {
	unmet := func(f *Fleet, r *Request, i int) string {
		if r.Flavor == nil {
			return ""
		}
		for _, key := range slices.Sorted(maps.Keys(r.Flavor.ExtraSpecs)) {
			if reason := unmetSpec(f.Hosts[i], key, r.Flavor.ExtraSpecs[key]); reason != "" {
				return reason
			}
		}
		return ""
	}
	return Filter{
		Name: name, Static: true,
		Passes: func(f *Fleet, r *Request, i int) bool { return unmet(f, r, i) == "" },
		Why:    unmet,
	}
}

func unmetCapability(h *Host, key, wanted string) string {
	name, scoped := strings.CutPrefix(key, "capabilities:")
	if !scoped && strings.Contains(key, ":") {
		return ""
	}
	value, has := h.Capabilities[name]
	switch {
	case !has && !scoped:
		return ""
	case !has:
		return fmt.Sprintf("wants %s %s, the host has no such capability", name, wanted)
	case !Requirement(wanted).Matches(value):
		return fmt.Sprintf("wants %s %s, the host has %s", name, wanted, value)
	}
	return ""
}
