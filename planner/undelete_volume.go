package planner

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// undeleteVolumes brings a deleted volume back, or all of a block that the trash has. Instances get theirs with the
// next apply.
func (c *computation) undeleteVolumes(asked spec.Address) {
	back, there := 0, 0
	for i := range c.spec.Volumes {
		a := c.spec.Volumes[i].Address
		switch v := c.volumes[a]; {
		case a != asked && a.Block() != asked:
		case v.back:
			back++
		case v.have != nil:
			there++
		case c.deleted(v) == nil && a != asked: // the others of its block come back
		default:
			back++
			c.undeleteVolume(v)
		}
	}
	switch last := c.lastVolume(asked); {
	case back > 0:
	case last != nil && !c.isThere(last.Instance):
		c.wantsVolumeBlock(asked, last)
	case there > 0:
		c.volumeThere(asked)
	default:
		c.notInTrash(asked)
	}
}

func (c *computation) isThere(volume spec.Address) bool {
	v := c.volumes[volume]
	return v != nil && v.want != nil && v.have != nil
}

// undeleteAttached brings the volumes of an instance back that comes back: they were deleted with it.
func (c *computation) undeleteAttached(in *spec.Instance) {
	for _, at := range in.Attach {
		if v := c.volumes[at.Volume]; v != nil && v.want != nil && v.have == nil && c.deleted(v) != nil {
			c.undeleteVolume(v)
		}
	}
}

// deleted is what the trash has of a volume, nil for nothing.
func (c *computation) deleted(v *volume) *state.Trash {
	if last := c.lastLife(v.want.Address); last != nil && last.Volume != nil {
		return last
	}
	return nil
}

// lastVolume is the newest volume in the trash that had an address, or was of that block.
func (c *computation) lastVolume(asked spec.Address) (last *state.Trash) {
	for _, t := range c.st.Trash.All() {
		if t.Volume != nil && (t.Instance == asked || t.Instance.Block() == asked) && !t.Over(c.now) &&
			(last == nil || newer(t, last)) {
			last = t
		}
	}
	return last
}

// volumeThere says how to have the data of a volume back that was deleted and has a successor.
func (c *computation) volumeThere(a spec.Address) {
	m := Message{
		Code: CodeNotInTrash, Address: a, Blocks: true, Summary: fmt.Sprintf("%s can't be undeleted: it is there", a),
	}
	if last := c.lastVolume(a); last != nil {
		m.Detail = []string{
			fmt.Sprintf("The trash has one that was deleted %s, until %s. To have that back, "+
				"give this one another name with a", moment(last.At), moment(last.Expires)),
			"moved block and apply. Then take the moved block out, write the block of the old one again, " +
				"and undelete it before you apply.",
		}
	}
	c.fail(m)
}

func (c *computation) undeleteVolume(v *volume) {
	a, last := v.want.Address, c.deleted(v)
	if last == nil {
		c.notInTrash(a)
		return
	}
	if c.doubted(last, v.want.Source) {
		return
	}
	v.have = last.Volume
	if c.misfit(v) {
		return
	}
	mib := last.Volume.MiB()
	h := c.hostAt[last.Host]
	if last.Pool.Shared {
		h = c.hostFor(last.Pool, mib, fromTrash)
	}
	if h == nil || h.outOfReach() || !c.hasRoom(h, last.Pool, mib, fromTrash) {
		c.fail(Message{Code: CodeVolume, Address: a, Source: v.want.Source, Blocks: true,
			Summary: fmt.Sprintf("%s can't be undeleted now: no host can be reached that has %d MiB left for it "+
				"in pool %s", a, mib, last.Pool.Dir()),
			Detail: []string{
				fmt.Sprintf("Its file is on %s, and is kept until %s.", c.hostName(last.Host), moment(last.Expires)),
			}})
		return
	}
	back := *last.Volume
	back.Address, back.Host, back.TrashRetention = a, h.address(), v.want.TrashRetention
	v.have, v.back = &back, true
	c.volumeJob(v, state.Operation{Action: state.CreateVolume, Kind: state.Undelete, To: h.address(), Volume: v.have,
		Reason: requested(&Ask{Action: AskUndelete})}, ActCreateVolume,
		fmt.Sprintf("%d MiB in %s, with what it held when it was deleted %s", mib, last.Pool.Dir(), moment(last.At)))
	c.fleet.Hold(h.ordinal, last.Pool, mib)
}

// wantsVolumeBlock says what to write for a volume that is to be undeleted and isn't in the spec: there, the next apply
// would delete it again.
func (c *computation) wantsVolumeBlock(a spec.Address, last *state.Trash) {
	m := Message{Code: CodeNotInSpec, Address: a, Blocks: true,
		Summary: fmt.Sprintf("%s is not in the spec: the next apply would delete it again", a),
		Detail: []string{
			fmt.Sprintf("Its file is kept until %s. Put its block back, then undelete it before you apply:",
				moment(last.Expires)),
		}}
	if of := last.Instance; of.Block() != of {
		m.Detail[0] = fmt.Sprintf(
			"The trash has %s until %s. Let %s have it again (count or for_each), then undelete it before you apply.",
			of, moment(last.Expires), of.Block())
		m.Detail = append(m.Detail, backInAList(of)...)
		c.fail(m)
		return
	}
	m.Detail = append(m.Detail, fmt.Sprintf("  volume %q {", strings.TrimPrefix(string(a), "volume.")),
		fmt.Sprintf("    size = \"%dMiB\"", last.Volume.MiB()))
	if p := c.poolAt(last.Pool); p != "" {
		m.Detail = append(m.Detail, "    pool = "+string(p))
	}
	m.Detail = append(m.Detail, "  }")
	c.fail(m)
}

// poolAt finds the block of a pool that was recorded.
func (c *computation) poolAt(p state.Pool) spec.Address {
	for i := range c.spec.Pools {
		if spec.CanonicalPath(c.spec.Pools[i].Path) == spec.CanonicalPath(p.Dir()) {
			return c.spec.Pools[i].Address
		}
	}
	return ""
}
