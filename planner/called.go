package planner

import (
	"slices"
	"strconv"

	"github.com/novaplan/novaplan/spec"
)

// names tells the new addresses of what moves, however many moves there are.
type names struct {
	exact  map[spec.Address]spec.Address
	blocks []spec.Moved // of whole blocks
}

func namesAfter(moves []spec.Moved) names {
	n := names{exact: map[spec.Address]spec.Address{}}
	for _, m := range moves {
		if m.Shift != "" {
			continue
		}
		n.exact[m.From] = m.To
		if m.From.Block() == m.From && m.To.Block() == m.To {
			n.blocks = append(n.blocks, m)
		}
	}
	return n
}

// now follows an address to where its moves lead.
func (n names) now(a spec.Address) spec.Address {
	for range len(n.exact) {
		next, moved := n.exact[a]
		if !moved {
			next = a
			for _, m := range n.blocks {
				next = m.Now(next)
			}
		}
		if next == a {
			return a
		}
		a = next
	}
	return a
}

// calledNow returns a spec with its instances and volumes, and what these name, called as they are after moves: what
// one revision said of something is compared with what the next one says of it under another address. A name that only
// followed the address does so again, where next has it. It is s itself when nothing in it moves.
func calledNow(s *spec.Spec, now func(spec.Address) spec.Address, next *spec.Index) *spec.Spec {
	moves := false
	for b := range s.Heads() {
		moves = moves || now(b.Address) != b.Address
	}
	if !moves {
		return s
	}
	c := *s
	c.Instances, c.Volumes, c.Snapshots = slices.Clone(s.Instances), slices.Clone(s.Volumes), slices.Clone(s.Snapshots)
	for i := range c.Instances {
		in := &c.Instances[i]
		was := in.Address
		in.Address = now(was)
		if to := next.Instances[in.Address]; in.Name == defaultName(was) &&
			(to == nil || to.Name == defaultName(in.Address)) {
			in.Name = defaultName(in.Address)
		}
		in.SecurityGroups, in.NICs, in.Attach = slices.Clone(in.SecurityGroups), slices.Clone(in.NICs),
			slices.Clone(in.Attach)
		for _, a := range references(in) {
			*a = now(*a)
		}
	}
	for i := range c.Volumes {
		v := &c.Volumes[i]
		was := v.Address
		v.Address, v.Pool = now(was), now(v.Pool)
		if to := next.Volumes[v.Address]; v.Name == defaultName(was) &&
			(to == nil || to.Name == defaultName(v.Address)) {
			v.Name = defaultName(v.Address)
		}
	}
	for i := range c.Snapshots {
		c.Snapshots[i].Instance = now(c.Snapshots[i].Instance)
	}
	return &c
}

// defaultName is what an instance or volume is called whose block doesn't say: its label, with its number or key behind
// it.
func defaultName(a spec.Address) string {
	name := a.Label()
	if key := keyPart(a); key != "" {
		key = key[1 : len(key)-1]
		if plain, err := strconv.Unquote(key); err == nil {
			key = plain
		}
		name += "-" + key
	}
	if a.Kind() == "instance" {
		return spec.GuestName(name)
	}
	return name
}
