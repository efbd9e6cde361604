package planner

import (
	"fmt"
	"path"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// keepsPool reports whether an instance or volume stays in the default directory, where it was made when the spec had
// no pool block yet: its own block names none, so the first pool is for what comes after it.
func (c *computation) keepsPool(named spec.Address, have state.Pool) bool {
	return named == "" && have.Dir() == state.DefaultPool &&
		!slices.ContainsFunc(c.base().Spec.Pools, func(p spec.Pool) bool { return p.Path == state.DefaultPool })
}

// toStay says what to write so that something stays in the pool where it is.
func (c *computation) toStay(in state.Pool) []string {
	if a := c.poolAt(in); a != "" {
		return []string{"It stays where it is with:", "", fmt.Sprintf("pool = %s", a)}
	}
	name := path.Base(in.Dir())
	if in.Dir() == state.DefaultPool {
		name = "libvirt"
	}
	label := name
	for n := 2; c.index.Pools[spec.NewAddress("pool", label)] != nil; n++ {
		label = fmt.Sprintf("%s-%d", name, n)
	}
	lines := []string{
		"It stays where it is with a block for that directory:", "", fmt.Sprintf("pool %q {", label),
		fmt.Sprintf("  path = %q", in.Dir()), "}", "",
		"and in its own block:", "", fmt.Sprintf("pool = %s", spec.NewAddress("pool", label)),
	}
	if in.Shared {
		lines = slices.Insert(lines, 4, "  shared = true")
	}
	return lines
}

// sharedChanged says what it means to write that a pool with disks in it is shared, or isn't any more: they stay where
// they are, and the word is taken for them too. What hosts show to be wrong is refused.
func (c *computation) sharedChanged() {
	if c.desired.Base == nil || c.options.Destroy {
		return
	}
	for i := range c.spec.Pools {
		p := &c.spec.Pools[i]
		of := c.disksIn(p)
		if len(of) == 0 || !slices.ContainsFunc(c.desired.Base.Spec.Pools, func(was spec.Pool) bool {
			return spec.CanonicalPath(was.Path) == spec.CanonicalPath(p.Path) && was.Shared != p.Shared
		}) {
			continue
		}
		m := Message{Code: CodePoolShared, Address: p.Address, Source: p.Source,
			Summary: fmt.Sprintf("%s is called shared now: every host must have what is in it: %s",
				p.Address, some(of)),
			Detail: []string{
				"Their disks aren't copied. If these are on one host each, take the change back, " +
					"and add a pool block for the shared storage.",
			}}
		if !p.Shared {
			m.Summary = fmt.Sprintf("%s isn't called shared any more: what is in it counts as its own host's: %s",
				p.Address, some(of))
			m.Detail = []string{
				"Their disks aren't copied. For the hosts' own disks, add a pool block with a path of its own.",
			}
			c.warn(m)
			continue
		}
		if a, b := c.unequal(p); a != "" {
			m.Blocks, m.Summary = true, fmt.Sprintf("%s can't be shared: %s, and %s", p.Address, a, b)
			c.fail(m)
			continue
		}
		c.warn(m)
	}
}

// unequal names two hosts on which a pool has different sizes: so it is two.
func (c *computation) unequal(p *spec.Pool) (one, other string) {
	var first int64
	for _, h := range c.hosts {
		o := c.obs.Hosts[h.address()]
		if o == nil {
			continue
		}
		for _, have := range o.Inventory.Pools {
			if have.CapacityMiB == 0 || spec.CanonicalPath(have.Path) != spec.CanonicalPath(p.Path) {
				continue
			}
			said := fmt.Sprintf("on %s it has %d MiB", h.name(), have.CapacityMiB)
			if first == 0 {
				first, one = have.CapacityMiB, said
			} else if have.CapacityMiB != first {
				return one, said
			}
		}
	}
	return "", ""
}

// disksIn returns what has its disks in a pool.
func (c *computation) disksIn(p *spec.Pool) []spec.Address {
	in := func(have state.Pool) bool { return spec.CanonicalPath(have.Dir()) == spec.CanonicalPath(p.Path) }
	var of []spec.Address
	for _, inst := range c.st.Instances.All() {
		if in(inst.Pool) {
			of = append(of, inst.Address)
		}
	}
	for _, s := range c.st.Shelved.All() {
		if in(s.Pool) {
			of = append(of, s.Instance.Address)
		}
	}
	for _, v := range c.st.Volumes.All() {
		if in(v.Pool) {
			of = append(of, v.Address)
		}
	}
	return of
}
