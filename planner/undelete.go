package planner

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// inTrash returns the last life of an instance whose disks the trash still has, nil when that can't come back. One
// before it never takes its place: its data would be taken for the newest.
func (c *computation) inTrash(a spec.Address) *state.Trash {
	if last := c.lastLife(a); last != nil && last.Was != nil {
		return last
	}
	return nil
}

// lastLife is what is left of the terminated instance that had an address last.
func (c *computation) lastLife(a spec.Address) *state.Trash {
	if c.lives == nil {
		c.lives = map[spec.Address]*state.Trash{}
		for _, t := range c.st.Trash.All() {
			if last := c.lives[t.Instance]; t.ID == t.UUID && !t.Over(c.now) && (last == nil || newer(t, last)) {
				c.lives[t.Instance] = t
			}
		}
	}
	return c.lives[a]
}

// newer reports whether something came into the trash after something else. A clock that was turned back leaves things
// with one time.
func newer(a, b *state.Trash) bool {
	if !a.At.Equal(b.At) {
		return a.At.After(b.At)
	}
	return state.CompareIDs(a.Operation, b.Operation) > 0
}

// undelete brings a terminated instance back on the disks that it had. It is in the spec again. When it can't come back
// now, nothing else is done either: with its block in force, the next apply would make a new one in its place.
func (c *computation) undelete(in *spec.Instance) {
	said := len(c.plan.Errors)
	trash := c.inTrash(in.Address)
	switch {
	case trash != nil:
		if c.bringBack(in, trash) {
			return
		}
	case c.askFor(in.Address).Instance != in.Address:
		return // the others of its block come back
	default:
		c.notInTrash(in.Address)
	}
	for i := range c.plan.Errors[said:] {
		c.plan.Errors[said+i].Blocks = true
	}
	if len(c.plan.Errors) == said {
		c.fail(Message{Code: CodeNotInTrash, Address: in.Address, Source: in.Source, Blocks: true,
			Summary: fmt.Sprintf("%s can't be undeleted now; its disks stay in the trash", in.Address)})
	}
}

// noneComesBack refuses to undelete a block of which nothing is in the trash.
func (c *computation) noneComesBack(block spec.Address) {
	blocked := slices.ContainsFunc(c.plan.Errors, func(m Message) bool { return m.Address.Block() == block })
	if !blocked && !slices.ContainsFunc(c.jobs, func(j *job) bool {
		return j.op.Kind == state.Undelete && j.op.Instance.Block() == block
	}) {
		c.notInTrash(block)
	}
}

func (c *computation) bringBack(in *spec.Instance, trash *state.Trash) bool {
	if c.doubted(trash, in.Source) || c.inTheWay(in) || c.mayBeElsewhere(in) {
		return false
	}
	c.undeleteAttached(in)
	q := c.request(in)
	q.Size, q.Pool, q.Returns, q.Built = trash.Was.Size, trash.Pool, true, c.built(trash.Was)
	if !trash.Pool.Shared {
		q.Host = trash.Host
	}
	at := c.choose(q)
	if at < 0 {
		c.unplaced(in.Address, in.Source, CodeNoValidHost, q)
		return false
	}
	b := *trash.Was
	b.Host, b.Disks, b.Stopped = c.hosts[at].address(), trash.Disks, in.State == spec.Stopped
	b.TrashRetention, b.ShutdownTimeout = in.TrashRetention, in.ShutdownTimeout
	if !c.nameFree(in.Address, in.Source, b.Domain, c.hosts[at]) || !c.sameAddresses(in, &b) {
		return false
	}
	c.securedAgain(in, &b)
	c.fleet.Put(at, q.Occupant())
	j := c.create(in, &b, c.hosts[at], nil, nil)
	j.op.Kind, j.op.Reason = state.Undelete, requested(&Ask{Action: AskUndelete})
	j.change.Kind, j.change.Reason = j.op.Kind, j.op.Reason
	j.change.Details = append([]string{"from its own disks, terminated " + moment(trash.At)}, j.change.Details...)
	return true
}

// doubted refuses to bring back what may be back already.
func (c *computation) doubted(trash *state.Trash, at spec.Source) bool {
	if trash.Doubted {
		c.fail(Message{Code: CodeNotInTrash, Address: trash.Instance, Source: at, Blocks: true,
			Summary: fmt.Sprintf("%s can't be undeleted yet: the record is from an archive, "+
				"and it may have come back since", trash.Instance),
			Detail: []string{"`novaplan takeover` finds out."}})
	}
	return trash.Doubted
}

// sameAddresses gives an instance the addresses again that it had, and others where somebody has them now.
func (c *computation) sameAddresses(in *spec.Instance, b *state.Instance) bool {
	nics := make([]state.NIC, len(b.NICs))
	for i, n := range b.NICs {
		nics[i] = n
		network := c.index.Networks[n.Network]
		if network == nil {
			c.fail(Message{Code: CodeUnsupported, Address: in.Address, Source: in.Source,
				Summary: fmt.Sprintf("%s had an interface in %s, which isn't in the spec any more",
					in.Address, n.Network)})
			return false
		}
		a := c.network(network)
		if a.pool == nil || n.IP == "" || a.holders[n.IP] == in.Address {
			continue
		}
		if free, err := a.pool.Take(n.IP); err == nil && free {
			a.holders[n.IP] = in.Address
			continue
		}
		ip, err := a.pool.Next()
		if err != nil {
			c.unassigned(in, network, err)
			return false
		}
		a.holders[ip], nics[i].IP = in.Address, ip
	}
	b.NICs = nics
	return true
}

func (c *computation) notInTrash(a spec.Address) {
	m := Message{
		Code: CodeNotInTrash, Address: a, Blocks: true,
		Summary: fmt.Sprintf("%s can't be undeleted: the trash has no disks of it", a),
		Detail: []string{
			"`novaplan trash` lists what there is, and until when; the history says when disks were deleted.",
			fmt.Sprintf("`novaplan apply` makes %s anew, without what was on it.", a),
		},
	}
	if in, there := c.st.Instances.Get(string(a)); there {
		m.Summary, m.Detail = fmt.Sprintf("%s can't be undeleted: it is there", a), nil
		if len(c.replacedRoots(in.UUID)) > 0 {
			m.Detail = []string{
				fmt.Sprintf("`novaplan revert '%s'` brings the root disk back that it had before it was rebuilt.", a),
			}
		}
	} else if last := c.lastLife(a); last != nil { // and can't come back
		m.Summary = fmt.Sprintf("%s can't be undeleted: it was shelved when it was terminated, "+
			"and its images are in another pool than its disks were", a)
		m.Detail = []string{
			fmt.Sprintf("They are kept until %s. To build a new instance from one, "+
				"copy it and write an image block for the copy:", moment(last.Expires)),
		}
		for _, d := range last.Disks {
			m.Detail = append(m.Detail, "  "+c.hostName(last.Host)+" "+d.Path)
		}
	}
	c.fail(m)
}

// wantsBlock says what to write for an instance that is to be undeleted and isn't in the spec: there, the next apply
// would terminate it again.
func (c *computation) wantsBlock(trash *state.Trash) {
	a, was := trash.Instance, trash.Was
	m := Message{Code: CodeNotInSpec, Address: a, Blocks: true,
		Summary: fmt.Sprintf("%s is not in the spec: the next apply would terminate it again", a),
		Detail: []string{
			fmt.Sprintf("Its disks are kept until %s. Put its block back, then undelete it:", moment(trash.Expires)),
		}}
	if a.Block() != a {
		m.Detail[0] = fmt.Sprintf(
			"Its disks are kept until %s. Let %s have it again (count or for_each), then undelete it.",
			moment(trash.Expires), a.Block())
		m.Detail = append(m.Detail, backInAList(a)...)
		c.fail(m)
		return
	}
	m.Detail = append(m.Detail, fmt.Sprintf("  instance %q {", a.Short()), "    flavor = "+string(was.Flavor),
		"    image  = "+string(was.Image))
	if p := c.poolAt(trash.Pool); p != "" {
		m.Detail = append(m.Detail, "    pool   = "+string(p))
	}
	for _, n := range was.NICs {
		m.Detail = append(m.Detail, fmt.Sprintf("    nic { network = %s }", n.Network))
	}
	m.Detail = append(m.Detail, "  }")
	c.fail(m)
}

// undeleted reports whether something was said about an instance that is to come back: it is in the spec, or at least
// its disks are kept.
func (c *computation) undeleted(a spec.Address) bool {
	for i := range c.spec.Instances {
		if in := c.spec.Instances[i].Address; in == a || in.Block() == a {
			return true
		}
	}
	last := c.lastLife(a)
	switch {
	case last == nil:
		return false
	case last.Was == nil:
		c.notInTrash(a)
	default:
		c.wantsBlock(last)
	}
	return true
}

// backInAList says how what lies in the trash under a name gets into a list with count again.
func backInAList(a spec.Address) []string {
	if _, numbered := numberOf(a); numbered {
		return nil
	}
	return []string{
		fmt.Sprintf("With count, put its name at the end of the list and undelete it by its new address, %s[N].",
			a.Block()),
	}
}
