package cloud

import (
	"maps"
	"slices"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/stack"
)

// DefaultNetworks returns those of Networks that a server may get unasked: the project's and the fleet's.
func (v *View) DefaultNetworks() Items[spec.Network] {
	return slices.DeleteFunc(v.Networks(), func(n Item[spec.Network]) bool { return v.isOfOtherTeam(n.Address) })
}

func (v *View) isOfOtherTeam(a spec.Address) bool { return a.Tenant() != "" && a.Tenant() != v.Tenant }

// qualify returns "STACK/NAME" for a block that another team shares. Clients look names up in lists by themselves, so
// only its name can keep such a block from passing for the fleet's.
func (v *View) qualify(a spec.Address, name string) string {
	if !v.isOfOtherTeam(a) {
		return name
	}
	if v.prefixed == nil {
		v.prefixed = v.findPrefixed()
	}
	if v.prefixed[a] {
		return a.Tenant() + "/" + name
	}
	return name
}

// findPrefixed returns the blocks that qualify renames. A block that an admin has published, or that a folder shared
// before sharing needed consent, keeps its name unless that is "default" or is taken in the fleet or the project.
func (v *View) findPrefixed() map[spec.Address]bool {
	type kindAndName struct{ kind, name string }
	catalog := *v.Spec()
	catalog.Hosts, catalog.Instances, catalog.Volumes = nil, nil, nil
	sharings := maps.Collect(stack.Sharings(&catalog))
	taken, borrowed, prefixed := map[kindAndName]bool{}, map[spec.Address]kindAndName{}, map[spec.Address]bool{}
	for head := range catalog.Heads() {
		a, key := head.Address, kindAndName{head.Address.Kind(), head.Name}
		o, ofClient := v.State.Objects.Get(string(a))
		if ofClient {
			key.name, ofClient = o.Name, !o.Exported
		}
		switch {
		case a.Tenant() != v.Tenant && !sharings[a].Shares(a):
		case !v.isOfOtherTeam(a), ofClient && a.Tenant() == adminProject:
			taken[key] = true
		default:
			borrowed[a], prefixed[a] = key, !ofClient && v.State.QuotaOf(a.Tenant()).Allows(spec.QuotaShare)
		}
	}
	for a, key := range borrowed {
		prefixed[a] = prefixed[a] || taken[key] || key.name == "default"
	}
	return prefixed
}
