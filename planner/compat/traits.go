package compat

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// WithTraits returns the hardware with the requests for traits among extra specs or image properties.
func (h Hardware) WithTraits(settings ...map[string]string) Hardware {
	for _, request := range spec.TraitRequests(settings...) {
		h += Hardware("," + request)
	}
	return h
}

// Allows reports whether a host meets the requests for traits.
func (h Hardware) Allows(inv *state.Inventory, block *spec.Host) bool {
	return h == "" ||
		HostTraits{inv.Arch, spec.MergeProperties(inv.Capabilities, block.Capabilities), block.Traits}.Unmet(h) == ""
}

// HostTraits holds what a host's traits follow from.
type HostTraits struct {
	Arch         string
	Capabilities map[string]string // with the overrides of its block
	Custom       []string
}

// Unmet describes the first request for a trait that the host isn't known to meet, or returns "".
func (t HostTraits) Unmet(wanted Hardware) string {
	for entry := range strings.SplitSeq(string(wanted), ",") {
		request, isTrait := strings.CutPrefix(entry, spec.TraitPrefix)
		if !isTrait {
			continue
		}
		name, value, _ := strings.Cut(request, "=")
		switch has, unknown := t.lookUp(name); {
		case unknown != "":
			return fmt.Sprintf("asks about the trait %s, the host doesn't report the capability %s", name, unknown)
		case has && value == "forbidden":
			return "forbids the trait " + name + ", which the host has"
		case !has && value != "forbidden":
			return "requires the trait " + name + ", which the host lacks"
		}
	}
	return ""
}

// lookUp reports whether the host has a trait, or else names the capability that would tell.
func (t HostTraits) lookUp(trait string) (has bool, unknown string) {
	var capability string
	switch feature, properties := spec.TraitFeature(trait), spec.TraitProperties(trait); {
	case properties != "":
		return Hardware(properties).Missing(t.Arch, t.Capabilities[CapabilityUnsupported]) == "", ""
	case feature != "" && t.Arch == "x86_64":
		capability = spec.CapabilityCPUFeatures
		has = slices.Contains(strings.Fields(t.Capabilities[capability]), feature)
	case trait == spec.TraitHyperthreading:
		capability = spec.CapabilityCPUThreads
		has = t.Capabilities[capability] != "1"
	default:
		return slices.Contains(t.Custom, trait), ""
	}
	if t.Capabilities[capability] == "" {
		return false, capability
	}
	return has, ""
}
