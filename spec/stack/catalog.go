package stack

import (
	"iter"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// Catalog returns the blocks of whole that stacks share, under their full addresses, with the names of the fleet and of
// the host stack. It holds no secret, and nothing about how to reach a host. Where a tenant shares a block under an
// address that the host stack shares too, only the host stack's is listed. Pools are always shared.
func Catalog(whole *spec.Spec) *spec.Spec {
	visible := map[spec.Address]spec.Address{} // blocks, by the address that folders write
	for a, sharing := range Sharings(whole) {
		if block := a.Block(); sharing.Shares(a) && visible[block.Local()] == "" {
			visible[block.Local()] = block
		}
	}
	listed := map[spec.Address]bool{}
	for a, sharing := range Sharings(whole) {
		listed[a] = sharing.Shares(a) && visible[a.Block().Local()] == a.Block()
	}
	c := &spec.Spec{
		Fleet: whole.Fleet, Stack: whole.Stack, Pools: slices.Clone(whole.Pools),
		Zones: pick(whole.Zones, listed), Hosts: pick(whole.Hosts, listed), Flavors: pick(whole.Flavors, listed),
		Images: pick(whole.Images, listed), Networks: pick(whole.Networks, listed), Groups: pick(whole.Groups, listed),
		Keypairs: pick(whole.Keypairs, listed), SecurityGroups: pick(whole.SecurityGroups, listed),
	}
	for i, h := range c.Hosts {
		c.Hosts[i] = spec.Host{Address: h.Address, Name: h.Name, Zone: h.Zone, Mode: spec.ModeActive, Labels: h.Labels}
	}
	for _, b := range pick(whole.Buckets, listed) {
		c.Buckets = append(c.Buckets, spec.Bucket{Address: b.Address, Name: b.Name, Bucket: b.Bucket})
	}
	for _, k := range pick(whole.BackupKeys, listed) {
		c.BackupKeys = append(c.BackupKeys, spec.BackupKey{Address: k.Address, Name: k.Name, Recipient: k.Recipient})
	}
	for i := range c.Pools {
		c.Pools[i].Ceph = nil
	}
	for i := range c.Images {
		image := &c.Images[i]
		image.SecretURL, image.Precache = spec.Secret{}, nil
		image.Location, image.Written = spec.WithoutLogins(image.Location), spec.WithoutLogins(image.Written)
		image.Checksum = spec.WithoutLogins(image.Checksum)
	}
	return c
}

func pick[T any, B spec.Block[T]](blocks []T, listed map[spec.Address]bool) (picked []T) {
	for i := range blocks {
		if listed[B(&blocks[i]).Head().Address] {
			picked = append(picked, blocks[i])
		}
	}
	return picked
}

// UsesStacks reports whether a spec has anything that versions without stacks can't read.
func UsesStacks(s *spec.Spec) bool {
	for _, sharing := range Sharings(s) {
		if sharing != "" {
			return true
		}
	}
	return s.Tenant || len(s.Quotas) > 0
}

// Sharings yields the address and the setting of every block that can be shared.
func Sharings(s *spec.Spec) iter.Seq2[spec.Address, spec.Sharing] {
	return func(yield func(spec.Address, spec.Sharing) bool) {
		_ = yieldSharings(s.Zones, yield, func(b *spec.Zone) spec.Sharing { return b.Sharing }) &&
			yieldSharings(s.Hosts, yield, func(b *spec.Host) spec.Sharing { return b.Sharing }) &&
			yieldSharings(s.Pools, yield, func(*spec.Pool) spec.Sharing { return "" }) &&
			yieldSharings(s.Buckets, yield, func(b *spec.Bucket) spec.Sharing { return b.Sharing }) &&
			yieldSharings(s.BackupKeys, yield, func(b *spec.BackupKey) spec.Sharing { return b.Sharing }) &&
			yieldSharings(s.Flavors, yield, func(b *spec.Flavor) spec.Sharing { return b.Sharing }) &&
			yieldSharings(s.Images, yield, func(b *spec.Image) spec.Sharing { return b.Sharing }) &&
			yieldSharings(s.Networks, yield, func(b *spec.Network) spec.Sharing { return b.Sharing }) &&
			yieldSharings(s.Groups, yield, func(b *spec.ServerGroup) spec.Sharing { return b.Sharing }) &&
			yieldSharings(s.Keypairs, yield, func(b *spec.Keypair) spec.Sharing { return b.Sharing }) &&
			yieldSharings(s.SecurityGroups, yield, func(b *spec.SecurityGroup) spec.Sharing { return b.Sharing })
	}
}

func yieldSharings[T any, B spec.Block[T]](
	blocks []T, yield func(spec.Address, spec.Sharing) bool, of func(*T) spec.Sharing,
) bool {
	for i := range blocks {
		if !yield(B(&blocks[i]).Head().Address, of(&blocks[i])) {
			return false
		}
	}
	return true
}
