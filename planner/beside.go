package planner

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Who wrote a change of a block that is refused may not mean the rest of it either: an element that left the middle of
// a list is a refused change of one machine and the termination of another. So nothing of such a block is destroyed
// until that is put right.

// refusals are the codes of changes that stay refused until somebody edits the spec.
var refusals = []string{
	CodeUnsupported, CodeLocked, CodePreventDestroy, CodeSmallerDisk, CodeFlavorTooSmall, CodeVolume, CodeLikelyRename,
	CodeListShifted,
	CodeMovedTwice,
}

// refusedIn returns what of a block is refused, "" for nothing.
func (c *computation) refusedIn(block spec.Address) spec.Address {
	if c.refused == nil {
		c.refused = map[spec.Address]spec.Address{}
	}
	for ; c.looked < len(c.plan.Errors); c.looked++ {
		m := &c.plan.Errors[c.looked]
		if at := m.Address.Block(); slices.Contains(refusals, m.Code) && c.refused[at] == "" {
			c.refused[at] = m.Address
		}
	}
	return c.refused[block]
}

// spared reports whether something isn't destroyed because of what is refused beside it, and says so.
func (c *computation) spared(a spec.Address, what string) bool {
	refused := c.refusedIn(a.Block())
	if refused == "" || refused == a {
		return refused != ""
	}
	c.tellBeside(a, what, refused)
	return true
}

func (c *computation) tellBeside(a spec.Address, what string, refused spec.Address) {
	c.fail(Message{Code: CodeBesideRefused, Address: a,
		Summary: fmt.Sprintf("%s isn't %s: a change of %s is refused", a, what, refused),
		Detail:  []string{"Put that right first. Then the plan shows whether this is still wanted."}})
}

// volumeRefused reports whether a change of a volume that an instance has is refused: then that instance stays too.
func (c *computation) volumeRefused(r *record) bool {
	for _, d := range r.have.AttachedVolumes() {
		if v := c.volumes[d.Volume.Address]; v != nil && c.misfit(v) {
			c.tellBeside(r.have.Address, "terminated", d.Volume.Address)
			return true
		}
	}
	return false
}

// rebuildsStay takes back the rebuilds that a changed image asks for, in blocks of which something is refused.
func (c *computation) rebuildsStay() {
	if len(c.plan.Errors) == 0 {
		return
	}
	dropped := map[*Change]bool{}
	var kept []spec.Address
	c.jobs = slices.DeleteFunc(c.jobs, func(j *job) bool {
		if j.existing || j.op.Action != state.Rebuild || j.op.Reason.Code != ReasonImageChanged ||
			c.refusedIn(j.op.Instance.Block()) == "" {
			return false
		}
		dropped[j.change], kept = true, append(kept, j.op.Instance)
		c.work[j.op.Instance] = slices.DeleteFunc(c.work[j.op.Instance], func(other *job) bool { return other == j })
		return true
	})
	c.changes = slices.DeleteFunc(c.changes, func(ch *Change) bool { return dropped[ch] })
	for _, a := range kept {
		c.tellBeside(a, "rebuilt", c.refusedIn(a.Block()))
	}
}
