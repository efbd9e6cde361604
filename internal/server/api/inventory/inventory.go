// Package inventory selects guests from a status, and lists them for other programs: Ansible, ssh and Prometheus.
// Begin at List, or at Filter.
//
// Tenants choose their guests' names and labels, and guests report their own addresses. Each format therefore writes
// them so that its reader takes them for text, and never for a template, a pattern or a setting.
package inventory

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/spec"
)

// Guest is one entry of an inventory.
type Guest struct {
	// Alias is unique in the fleet, and has only letters, digits, dots, dashes and underscores.
	Alias string
	// IP is where the guest is reached. It is empty if no address is known.
	IP  string
	IPs []string
	// Facts has those of these keys that apply: name, address, uuid, stack, module, block, host, zone, state, wanted,
	// flavor and image.
	Facts  map[string]string
	Labels map[string]string

	domain string // of its stack, unless that is the inventory's own; see domainsOf
}

// List returns the guests of a status that exist on a host and pass the filter. tenant is the stack whose prefix is
// left out; the guests of any other get the name of their stack as a domain.
func List(s *wire.Status, f *Filter, tenant string) []Guest {
	domains := domainsOf(s.Instances, tenant)
	aliases, zones := aliasesOf(s.Instances, domains), zonesOf(s)
	var guests []Guest
	for _, in := range f.Select(s) {
		if in.UUID == "" || in.Host == "" {
			continue
		}
		a := spec.Address(in.Address)
		stack := a.Tenant()
		if stack == tenant {
			a = a.Local()
		}
		g := Guest{Alias: aliases[in.Address], IPs: addressesOf(&in, f.Networks), Labels: maps.Clone(in.Metadata)}
		g.IP, g.domain = cmp.Or(g.IPs...), domains[stack]
		delete(g.Labels, spec.AdminPassKey) // No inventory shows even that it has one.
		g.Facts = map[string]string{
			"name": in.Name, "address": string(a), "uuid": in.UUID, "stack": stack, "module": string(a.Module()),
			"block": string(a.Block()), "host": in.HostName, "zone": zones[in.Host], "state": in.State,
			"wanted": in.Wanted, "flavor": spec.Address(in.Flavor).DefaultName(),
			"image": spec.Address(in.Image).DefaultName(),
		}
		maps.DeleteFunc(g.Facts, func(_, value string) bool { return value == "" })
		guests = append(guests, g)
	}
	return guests
}

// replaceOthers replaces each character that is no ASCII letter or digit, and isn't among allowed.
func replaceOthers(text, allowed string, by rune) string {
	return strings.Map(func(r rune) rune {
		if 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || strings.ContainsRune(allowed, r) {
			return r
		}
		return by
	}, text)
}

// addressesOf returns a guest's addresses on the selected networks, the likeliest first.
func addressesOf(in *wire.Instance, networks []string) (all []string) {
	nics := slices.DeleteFunc(slices.Clone(in.NICs), func(n wire.NIC) bool {
		return !passes(networks, func(p string) bool { return isBlock(p, n.Network) })
	})
	for _, a := range in.AddressesOn(nics) {
		all = append(all, a.IP)
	}
	return all
}
