package spec

import (
	"net/netip"
	"path"
	"slices"
	"strings"
)

// The same address, path or key can be written in several ways. Canonical writes each in one, so that all that is
// compared later is compared as text.

// Canonical returns s with everything written in one way; s itself is left as it is.
func (s *Spec) Canonical() *Spec {
	c := *s
	c.Pools = rewritten(s.Pools, func(p *Pool) bool { return put(&p.Path, CanonicalPath(p.Path)) })
	c.Images = rewritten(s.Images, func(i *Image) bool {
		return !IsURL(i.Checksum) && put(&i.Checksum, strings.ToLower(i.Checksum))
	})
	c.Keypairs = rewritten(s.Keypairs, func(k *Keypair) bool {
		return put(&k.PublicKey, strings.Join(strings.Fields(k.PublicKey), " "))
	})
	c.SecurityGroups = rewritten(s.SecurityGroups, func(g *SecurityGroup) bool {
		rules := rewritten(g.Rules, func(r *SecurityRule) bool { return put(&r.CIDR, CanonicalIP(r.CIDR)) })
		changed := !slices.Equal(rules, g.Rules)
		g.Rules = rules
		return changed
	})
	c.Networks = rewritten(s.Networks, (*Network).canonical)
	c.Instances = rewritten(s.Instances, func(i *Instance) bool {
		nics := rewritten(i.NICs, (*NIC).canonical)
		changed := len(nics) > 0 && &nics[0] != &i.NICs[0]
		i.NICs = nics
		return changed
	})
	return &c
}

// rewritten returns all with edit made to each: in a new slice when that changes any, which edit reports.
func rewritten[T any](all []T, edit func(*T) bool) []T {
	if len(all) == 0 {
		return all
	}
	fresh, cloned := all, false
	var one T // it escapes to edit, so there is one for the whole list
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

// put sets a text and reports whether it was another one.
func put(at *string, s string) bool {
	changed := *at != s
	*at = s
	return changed
}

func (n *Network) canonical() bool {
	changed := canonicalIPs(&n.DNS)
	for _, at := range []*string{&n.CIDR, &n.Gateway, &n.PoolFirst, &n.PoolLast} {
		changed = put(at, CanonicalIP(*at)) || changed
	}
	return changed
}

func (n *NIC) canonical() bool {
	changed := canonicalIPs(&n.AllowedAddresses)
	changed = put(&n.FixedIP, CanonicalIP(n.FixedIP)) || changed
	return put(&n.MAC, strings.ToLower(n.MAC)) || changed
}

// canonicalIPs replaces a list by one in which all are written in the usual way, unless they are.
func canonicalIPs(all *[]string) bool {
	fresh := rewritten(*all, func(s *string) bool { return put(s, CanonicalIP(*s)) })
	changed := !slices.Equal(fresh, *all)
	*all = fresh
	return changed
}

// CanonicalIP writes an address or a subnet in the usual way. What is neither stays as it is.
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

// CanonicalPath cleans an absolute path; "" stays.
func CanonicalPath(s string) string {
	if s == "" {
		return s
	}
	return path.Clean(s)
}

// SameKey reports whether two public keys let the same people in: the comment behind a key says nothing.
func SameKey(a, b string) bool { return withoutComment(a) == withoutComment(b) }

// withoutComment returns a public key up to its base64 text, options before it included.
func withoutComment(key string) string {
	fields := strings.Fields(key)
	for i, f := range fields {
		if strings.HasPrefix(f, "AAAA") { // the length of the type's name, with which every key begins
			return strings.Join(fields[:i+1], " ")
		}
	}
	return strings.Join(fields, " ")
}
