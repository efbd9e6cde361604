package input

import (
	"cmp"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/spec"
)

// SizeOf returns the resources that an instance of the spec needs.
func (g *Given) SizeOf(in *spec.Instance) state.Size { return g.Desired.SizeOf(in) }

// PoolOf returns the pool for an instance's disks: the named one, else that of its boot volume, else as for
// unnamedPool. The zero Pool is the host's default directory.
func (g *Given) PoolOf(in *spec.Instance) state.Pool {
	if in.Pool != "" {
		return g.poolAt(in.Pool)
	}
	boot := g.Index.Volumes[in.BootVolume()]
	switch {
	case boot != nil && boot.Pool != "":
		return g.poolAt(boot.Pool)
	case len(g.Spec.Pools) < 2:
		return g.poolAt(g.Spec.DefaultPool())
	case in.Adopt != nil:
		return state.Pool{}
	}
	if have, ok := g.State.Instances.Get(string(in.Address)); ok {
		return g.unnamedPool(in.Address, have.Pool)
	}
	if s, ok := g.State.Shelved.Get(string(in.Address)); ok {
		return g.unnamedPool(in.Address, s.Instance.Pool)
	}
	if boot != nil {
		return g.PoolOfVolume(boot)
	}
	return g.poolAt(g.defaultPool(in.Address))
}

// PoolOfVolume is PoolOf for a volume.
func (g *Given) PoolOfVolume(v *spec.Volume) state.Pool {
	if v.Pool != "" || len(g.Spec.Pools) < 2 {
		return g.poolAt(cmp.Or(v.Pool, g.Spec.DefaultPool()))
	}
	if have, ok := g.State.Volumes.Get(string(v.Address)); ok {
		return g.unnamedPool(v.Address, have.Pool)
	}
	return g.poolAt(g.defaultPool(v.Address))
}

func (g *Given) poolAt(a spec.Address) state.Pool {
	if p := g.Index.Pools[a]; p != nil {
		return state.NewPool(*p)
	}
	return state.Pool{}
}

// unnamedPool returns the pool of existing disks whose block names none of several. They stay with the block of the
// pool that they are in, also when that gets another path.
func (g *Given) unnamedPool(of spec.Address, have state.Pool) state.Pool {
	at := g.PoolAddress(have)
	for _, was := range g.Base().Spec.Pools {
		if at == "" && spec.CanonicalPath(was.Path) == spec.CanonicalPath(have.Dir()) {
			at = was.Address
		}
	}
	if g.Index.Pools[at] == nil {
		at = g.defaultPool(of)
	}
	return g.poolAt(at)
}

// defaultPool returns which of several pools gets the new disks of a block that names none. Unless one is called
// "default", that is the one with the most such blocks, so that a further pool changes nothing. A tenant gets the pool
// that every tenant may use.
func (g *Given) defaultPool(of spec.Address) spec.Address {
	best := g.Spec.DefaultPool()
	if of.Tenant() != "" || g.Index.Pools[best].Name == "default" {
		return best
	}
	if g.cache.defaultPool != "" {
		return g.cache.defaultPool
	}
	uses := map[string]int{}
	before := g.Base().Index
	for _, in := range g.State.Instances.All() {
		if want := cmp.Or(before.Instances[in.Address], g.Index.Instances[in.Address]); want != nil &&
			want.Pool == "" && in.Found == nil && !in.IsVolumeBacked() && in.Address.Tenant() == "" {
			uses[spec.CanonicalPath(in.Pool.Dir())]++
		}
	}
	for _, v := range g.State.Volumes.All() {
		if want := cmp.Or(before.Volumes[v.Address], g.Index.Volumes[v.Address]); want != nil && want.Pool == "" &&
			v.Address.Tenant() == "" {
			uses[spec.CanonicalPath(v.Pool.Dir())]++
		}
	}
	usesOf := func(p *spec.Pool) int { return uses[spec.CanonicalPath(p.Path)] }
	for i := range g.Spec.Pools {
		if p := &g.Spec.Pools[i]; usesOf(p) > usesOf(g.Index.Pools[best]) {
			best = p.Address
		}
	}
	g.cache.defaultPool = best
	return best
}

// PoolAddress returns the address of the block that declares a recorded pool, or "".
func (g *Given) PoolAddress(p state.Pool) spec.Address {
	for i := range g.Spec.Pools {
		if spec.CanonicalPath(g.Spec.Pools[i].Path) == spec.CanonicalPath(p.Dir()) {
			return g.Spec.Pools[i].Address
		}
	}
	return ""
}

// KeepsDefaultPool reports whether an instance or volume stays in the default directory, where it was created before
// the spec had a pool block. If its own block names no pool, a first pool block applies only to later ones.
func (g *Given) KeepsDefaultPool(named spec.Address, have state.Pool) bool {
	return named == "" && have.Dir() == state.DefaultPool &&
		!slices.ContainsFunc(g.Base().Spec.Pools, func(p spec.Pool) bool { return p.Path == state.DefaultPool })
}

// Occupant returns the resources that a recorded instance takes on a host. Its group is the one in the spec.
func (g *Given) Occupant(in *state.Instance) placement.Occupant {
	o := placement.Occupant{Instance: in.Address, Size: in.Size, Pool: in.Pool, TrashMiB: g.WrittenMiB(in)}
	if want := g.Index.Instances[in.Address]; want != nil {
		o.Group = want.Group
	}
	return o
}

// WrittenMiB returns the space that the disks of a recorded instance were observed to take in their pool.
func (g *Given) WrittenMiB(in *state.Instance) int64 {
	if !in.Pool.Traits().Thin {
		return in.Size.TotalDiskMiB()
	}
	by := g.Observed.Written
	if h := g.Observed.Hosts[in.Host]; !in.Pool.Shared && h != nil {
		by = h.Written
	}
	if len(by) == 0 {
		return 0
	}
	total := int64(0)
	for _, d := range in.Files() {
		total += by[d.Path]
	}
	return min(total, in.Size.TotalDiskMiB())
}

// ImageContent returns the SHA-256 of an image, from the spec or from an instance that was built from it. If neither
// has it, the image's address stands in.
func (g *Given) ImageContent(address spec.Address) string {
	if image := g.Index.Images[address]; image != nil && image.Content() != "" {
		return image.Content()
	}
	if g.cache.imageContents == nil {
		g.cache.imageContents = map[spec.Address]string{}
		for _, in := range g.State.Instances.All() {
			if image := g.Index.Images[in.Image]; image != nil && in.ImageDigest != "" &&
				g.State.Compare(in, image) == state.SameImage {
				g.cache.imageContents[in.Image] = in.ImageDigest
			}
		}
	}
	return cmp.Or(g.cache.imageContents[address], string(address))
}

// SecurityRules returns the rules of all security groups of an instance, sorted and without duplicates. It leaves rules
// that name a group to state.Membership.
func (g *Given) SecurityRules(in *spec.Instance) []string {
	if len(in.SecurityGroups) == 0 {
		return nil
	}
	key := string(in.SecurityGroups[0])
	for _, a := range in.SecurityGroups[1:] {
		key += " " + string(a)
	}
	if known, ok := g.cache.rules[key]; ok {
		return known
	}
	var rules []string
	for _, a := range in.SecurityGroups {
		if group := g.Index.SecurityGroups[a]; group != nil {
			for _, r := range group.Rules {
				if r.Group == "" {
					rules = append(rules, r.String())
				}
			}
		}
	}
	slices.Sort(rules)
	g.cache.rules[key] = slices.Compact(rules)
	return g.cache.rules[key]
}

// ImageOf returns the image whose requirements an instance has: its own, or that of its boot volume. It may be nil.
func (g *Given) ImageOf(in *spec.Instance) *spec.Image {
	boot := in.BootVolume()
	if boot == "" {
		return g.Index.Images[in.Image]
	}
	if have, ok := g.State.Instances.Get(string(in.Address)); ok && have.IsVolumeBacked() {
		return have.BootImage.Requirements()
	}
	return g.State.VolumeImage(boot).Requirements()
}

// BasesOf returns the bases that a disk has in its pool, on any branch.
func (g *Given) BasesOf(d state.HostedDisk) []state.Base {
	if g.cache.bases == nil {
		g.cache.bases = g.State.BasesByLineage()
	}
	return g.cache.bases[d.Lineage()]
}

// FileMiB returns the room that a file was observed to take, or 0.
func (g *Given) FileMiB(d state.HostedDisk) int64 {
	if h := g.Observed.Hosts[d.Host]; h != nil && !d.Pool.Shared {
		return h.Written[d.Disk.Path]
	}
	return g.Observed.Written[d.Disk.Path]
}

// HeldMiB returns at most how much data a copy of a disk in a thin pool gets, from its own file and from its bases.
func (g *Given) HeldMiB(d state.HostedDisk) int64 {
	own, below := g.FileMiB(d), int64(0)
	for _, base := range g.BasesOf(d) {
		below += base.Used >> 20
	}
	return max(own, min(own+below, d.Disk.MiB()))
}
