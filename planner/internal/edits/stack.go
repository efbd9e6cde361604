package edits

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Stack blocks a second folder with hosts if it would destroy the instances or volumes of the host stack. Renaming that
// stack is allowed on its own. The error is put before all others, so this phase runs after those that add errors.
func Stack(given *input.Given, out *draft.Draft) {
	if given.Desired.Base == nil || given.Options.Destroy || given.State.Revision == 0 {
		return
	}
	was, now := cmp.Or(given.Desired.Base.Spec.Stack, "default"), cmp.Or(given.Spec.Stack, "default")
	if was == now {
		return
	}
	var of []spec.Address
	left := func(a spec.Address, exists bool) {
		if !exists && given.Owns(a) && !refs.IsMoved(given.Spec, a) {
			of = append(of, a)
		}
	}
	for _, in := range given.State.Instances.All() {
		left(in.Address, given.Index.Instances[in.Address] != nil)
	}
	for _, s := range given.State.Shelved.All() {
		left(s.Instance.Address, given.Index.Instances[s.Instance.Address] != nil)
	}
	for _, v := range given.State.Volumes.All() {
		left(v.Address, given.Index.Volumes[v.Address] != nil)
	}
	if len(of) == 0 {
		return
	}
	m := plan.Message{Code: plan.CodeOtherStack, Address: of[0], Blocks: true,
		Summary: fmt.Sprintf("this folder is stack %s, and would end what belongs to stack %s: %s",
			now, was, phrase.Addresses(of)),
		Detail: []string{
			"One stack of a fleet has the hosts. To use them as a tenant, remove this folder's hosts and set " +
				"NOVAPLAN_ADDR; or give it a `fleet` of its own.",
			"To give the stack another name, apply that by itself first.",
		}}
	out.Errors = slices.Insert(out.Errors, 0, m) // The other errors are consequences of this one.
}
