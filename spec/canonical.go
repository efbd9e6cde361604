package spec

import (
	"net/netip"
	"path"
	"slices"
	"strings"
)

// An IP address, a path or a key can be spelled in several ways. Canonical picks one spelling, so that later stages can
// compare values as strings.

// Canonical returns a copy of s with every value in its canonical spelling. It doesn't modify s.
func (s *Spec) Canonical() *Spec {
	c := *s
	c.Pools = copyOnEdit(s.Pools, func(p *Pool) bool { return updateString(&p.Path, CanonicalPath(p.Path)) })
	c.Images = copyOnEdit(s.Images, func(i *Image) bool {
		return !IsURL(i.Checksum) && updateString(&i.Checksum, strings.ToLower(i.Checksum))
	})
	c.Keypairs = copyOnEdit(s.Keypairs, func(k *Keypair) bool {
		return updateString(&k.PublicKey, strings.Join(strings.Fields(k.PublicKey), " "))
	})
	c.SecurityGroups = copyOnEdit(s.SecurityGroups, func(g *SecurityGroup) bool {
		rules := copyOnEdit(g.Rules, func(r *SecurityRule) bool { return updateString(&r.CIDR, CanonicalIP(r.CIDR)) })
		changed := !slices.Equal(rules, g.Rules)
		g.Rules = rules
		return changed
	})
	c.Networks = copyOnEdit(s.Networks, (*Network).canonicalize)
	c.Instances = withCanonicalNICs(s.Instances)
	return &c
}

// withCanonicalNICs is like copyOnEdit, without copying each instance only to find it unchanged.
func withCanonicalNICs(all []Instance) []Instance {
	fresh, cloned := all, false
	isOdd := func(n NIC) bool { return n.canonicalize() }
	for i := range all {
		if !slices.ContainsFunc(all[i].NICs, isOdd) {
			continue
		}
		if !cloned {
			fresh, cloned = slices.Clone(all), true
		}
		fresh[i].NICs = copyOnEdit(all[i].NICs, (*NIC).canonicalize)
	}
	return fresh
}

// copyOnEdit applies edit to a copy of each element; edit reports whether it changed the element. The result is a new
// slice if any element changed, and the original slice otherwise.
func copyOnEdit[T any](all []T, edit func(*T) bool) []T {
	if len(all) == 0 {
		return all
	}
	fresh, cloned := all, false
	var one T // It escapes to edit, so it is allocated once for the whole list.
	for i := range all {
		one = all[i]
		if !edit(&one) {
			continue
		}
		if !cloned {
			fresh, cloned = slices.Clone(all), true
		}
		fresh[i] = one
	}
	return fresh
}

// updateString stores s in *at and reports whether that changed the value.
func updateString(at *string, s string) bool {
	changed := *at != s
	*at = s
	return changed
}

func (n *Network) canonicalize() bool {
	changed := canonicalizeIPs(&n.DNS)
	for _, at := range []*string{
		&n.CIDR, &n.Gateway, &n.PoolFirst, &n.PoolLast, &n.IPv6CIDR, &n.IPv6Gateway, &n.IPv6PoolFirst, &n.IPv6PoolLast,
	} {
		changed = updateString(at, CanonicalIP(*at)) || changed
	}
	routes := copyOnEdit(n.Routes, func(r *StaticRoute) bool {
		to := updateString(&r.To, CanonicalIP(r.To))
		return updateString(&r.Via, CanonicalIP(r.Via)) || to
	})
	changed = changed || !slices.Equal(routes, n.Routes)
	n.Routes = routes
	return changed
}

func (n *NIC) canonicalize() bool {
	changed := canonicalizeIPs(&n.AllowedAddresses)
	changed = canonicalizeIPs(&n.ExtraIPs) || changed
	changed = updateString(&n.FixedIPv6, CanonicalIP(n.FixedIPv6)) || changed
	changed = updateString(&n.FixedIP, CanonicalIP(n.FixedIP)) || changed
	return updateString(&n.MAC, strings.ToLower(n.MAC)) || changed
}

// canonicalizeIPs replaces *all by a list of canonical addresses and reports whether any address changed.
func canonicalizeIPs(all *[]string) bool {
	fresh := copyOnEdit(*all, func(s *string) bool { return updateString(s, CanonicalIP(*s)) })
	changed := !slices.Equal(fresh, *all)
	*all = fresh
	return changed
}

// CanonicalIP returns the canonical spelling of an IP address or a subnet. Any other string is returned unchanged.
func CanonicalIP(s string) string {
	if s == "" {
		return s
	}
	if a, err := netip.ParseAddr(s); err == nil {
		return a.String()
	}
	if p, err := netip.ParsePrefix(s); err == nil {
		return p.String()
	}
	return s
}

// CanonicalPath cleans an absolute path. The empty path stays empty.
func CanonicalPath(s string) string {
	if s == "" {
		return s
	}
	return path.Clean(s)
}

// SameKey reports whether two public keys are equal, ignoring their trailing comments.
func SameKey(a, b string) bool { return withoutComment(a) == withoutComment(b) }

// Key returns the public key without its comment.
func (k *Keypair) Key() string { return withoutComment(k.PublicKey) }

// withoutComment returns a public key up to its base64 text, options before it included.
func withoutComment(key string) string {
	fields := strings.Fields(key)
	for i, f := range fields {
		if strings.HasPrefix(f, "AAAA") { // Every encoded key begins with the length of its type name.
			return strings.Join(fields[:i+1], " ")
		}
	}
	return strings.Join(fields, " ")
}
