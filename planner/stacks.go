package planner

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// keepsOthers refuses to end what another stack has: the folder of one doesn't say what becomes of the other's. To give
// a stack another name is fine by itself.
func (c *computation) keepsOthers() {
	if c.desired.Base == nil || c.options.Destroy || c.st.Revision == 0 {
		return
	}
	was, now := cmp.Or(c.desired.Base.Spec.Stack, "default"), cmp.Or(c.spec.Stack, "default")
	if was == now {
		return
	}
	var of []spec.Address
	left := func(a spec.Address, there bool) {
		if !there && !movedAway(c.spec, a) {
			of = append(of, a)
		}
	}
	for _, in := range c.st.Instances.All() {
		left(in.Address, c.index.Instances[in.Address] != nil)
	}
	for _, s := range c.st.Shelved.All() {
		left(s.Instance.Address, c.index.Instances[s.Instance.Address] != nil)
	}
	for _, v := range c.st.Volumes.All() {
		left(v.Address, c.index.Volumes[v.Address] != nil)
	}
	if len(of) == 0 {
		return
	}
	m := Message{Code: CodeOtherStack, Address: of[0], Blocks: true,
		Summary: fmt.Sprintf("this folder is stack %s, and would end what belongs to stack %s: %s", now, was, some(of)),
		Detail: []string{
			"A fleet has one stack at a time. Put these blocks into its folder, or give this one a `fleet` and hosts " +
				"of its own.",
			"To give the stack another name, apply that by itself first.",
		}}
	c.plan.Errors = slices.Insert(c.plan.Errors, 0, m) // whatever else is wrong comes of that
}
