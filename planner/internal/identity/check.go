package identity

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// checker is one run of Check.
type checker struct {
	given *input.Given
	holds input.Holds
	draft *draft.Draft
	held  []spec.Address
}

// Check refuses a proposal in which instances or volumes would swap identities, or be destroyed by a mere rename. Its
// errors state which is which, and show the moved and removed blocks that confirm it. Check returns the addresses that
// must be put on hold. An approved spec is not checked again.
func Check(given *input.Given, holds input.Holds, out *draft.Draft) []spec.Address {
	c := &checker{given: given, holds: holds, draft: out}
	c.checkProposal()
	return c.held
}

func (c *checker) checkProposal() {
	if c.given.Desired.Base == nil || c.given.Options.Destroy {
		return
	}
	base := c.given.Desired.Base.Spec
	exists := existsIn(c.given.State)
	ed := newEdit(base, c.given.Spec, exists, func(a spec.Address) bool {
		return c.holds.Lists(a) || !exists(a) && (len(c.draft.JobsOf(a)) > 0 || c.draft.SnapshotJob(a) != nil)
	})
	var found []*shuffle
	var renamed [][]rename
	all := ed.matches()
	for _, m := range all {
		s, renames := m.shuffles()
		found, renamed = append(found, s...), append(renamed, m.condense(renames))
		c.holdRenamed(m, renames)
	}
	c.refuseRemovedInSpec(ed, found)
	c.refuseShuffles(found)
	for i, m := range all {
		for _, s := range renamed[i] {
			c.refuseRename(s)
		}
		for _, d := range m.ambiguities {
			c.refuseAmbiguity(m, d)
		}
	}
	c.checkTakenOver(ed)
}

func (c *checker) hold(all ...spec.Address) {
	c.held = append(c.held, all...)
}

// holdRenamed holds both addresses of each refused rename. It also holds the other existing elements of their blocks,
// because the rest of that edit may be unintended too.
func (c *checker) holdRenamed(m *match, renames []rename) {
	if len(renames) == 0 {
		return
	}
	blocks := map[spec.Address]bool{}
	for _, one := range renames {
		c.hold(one.from, one.to)
		blocks[one.from.Block()] = true
	}
	for i := range m.old {
		if a := m.old[i].address; blocks[a.Block()] {
			c.hold(a)
		}
	}
}

// refuseShuffles holds the elements of unconfirmed shuffles and reports them in one error.
func (c *checker) refuseShuffles(found []*shuffle) {
	if len(found) == 0 {
		return
	}
	lists := map[spec.Address]bool{}
	for _, s := range found {
		lists[s.list] = true
		c.hold(s.vacatedAddresses()...)
		for _, one := range s.renames {
			c.hold(one.to)
		}
		for i := range s.ended {
			c.hold(s.ended[i].address)
		}
	}
	for b := range (&spec.Spec{Instances: c.given.Spec.Instances, Volumes: c.given.Spec.Volumes}).Heads() {
		if lists[b.Address.Block()] {
			c.hold(b.Address)
		}
	}
	if c.reportDeferred(found) {
		return
	}
	first := found[0]
	m := plan.Message{Code: plan.CodeListShifted, Address: first.subject(), Source: first.source, Blocks: true}
	var blocks []string
	for _, s := range found {
		m.Detail = append(m.Detail, s.describe()...)
		blocks = append(blocks, s.confirmingBlocks()...)
	}
	advice := "To keep each as it is, add:"
	if slices.ContainsFunc(found, func(s *shuffle) bool { return len(s.displaced) > 0 && len(s.fresh) > 0 }) {
		advice = "If some only have new names, change the names in one apply and the list in another. " +
			"If they are to go, add:"
	}
	m.Detail = append(m.Detail, "", advice, "")
	m.Detail = append(m.Detail, blocks...)
	if first.list == "" {
		m.Summary = fmt.Sprintf("%s seems to be %s now: one block would get the disks of another",
			first.condensed[0].from, first.condensed[0].to)
		m.Detail = append(m.Detail,
			"", "If one of them is to go instead, write a removed block for it, with destroy = true.")
	} else {
		m.Summary = fmt.Sprintf("%s is a list that was edited before its end: one element would get the disks of "+
			"another", first.list)
		m.Detail = append(m.Detail,
			"", "With for_each in place of count, an element's address doesn't depend on its place.")
	}
	c.draft.Fail(m)
}

// reportDeferred explains why confirmed shuffles cannot be applied yet, and reports whether that is the case.
func (c *checker) reportDeferred(found []*shuffle) bool {
	for _, s := range found {
		if !s.isConfirmed(c.given.Spec) {
			return false
		}
	}
	first := found[0]
	m := plan.Message{Code: plan.CodeListShifted, Address: first.subject(), Source: first.source, Blocks: true}
	for _, s := range found {
		if at := findBusy(c.given.State, s); at != "" {
			m.Summary = fmt.Sprintf("%s can't have its moved blocks carried out yet: an operation is under way on %s",
				s.subject(), at)
			m.Detail = []string{"Apply again when that has ended; `novaplan status` shows it."}
		}
	}
	if m.Summary == "" {
		return false
	}
	c.draft.Fail(m)
	return true
}

// refuseRemovedInSpec refuses removed blocks for elements that are still in the spec, unless another element takes
// their address.
func (c *checker) refuseRemovedInSpec(ed *edit, found []*shuffle) {
	for _, r := range c.given.Spec.Removed {
		wanted := c.given.Index.Instances[r.From] != nil || c.given.Index.Volumes[r.From] != nil ||
			slices.ContainsFunc(c.given.Spec.Snapshots, func(s spec.Snapshot) bool { return s.Address == r.From })
		if !wanted || r.Parked != "" || ed.baseHasRemoved(r) ||
			slices.ContainsFunc(found, func(s *shuffle) bool { return slices.Contains(s.vacatedAddresses(), r.From) }) {
			continue
		}
		c.draft.Fail(plan.Message{Code: plan.CodeInSpec, Address: r.From, Source: r.Source, Blocks: true,
			Summary: fmt.Sprintf("%s is still in the spec, and nothing takes its place: it can't be removed", r.From),
			Detail:  []string{"Take the element out of its list too, or delete the removed block."}})
	}
}

// refuseRename refuses an apparent rename without a moved block, so that a new name never costs a disk.
func (c *checker) refuseRename(s rename) {
	alike := "with an equal body"
	if !s.equal {
		alike = "and much like it"
	}
	c.draft.Fail(plan.Message{Code: plan.CodeLikelyRename, Address: s.to, Source: s.source, Blocks: true,
		Summary: fmt.Sprintf("%s is gone and %s is new, %s: was it renamed?", s.from, s.to, alike),
		Detail: slices.Concat([]string{"If so, add:", ""}, movedLines(s.from, s.to), moduleAdvice(s.from, s.to),
			[]string{"", "If the old one is to be destroyed and a new one made, write a removed block in its place, " +
				"with destroy = true."})})
}

// moduleAdvice shows the moved block for a whole module, if two addresses differ in their modules only.
func moduleAdvice(from, to spec.Address) []string {
	was, is := from.Module(), to.Module()
	if was == "" || is == "" || from.Relative() != to.Relative() {
		return nil
	}
	for was.Relative() == is.Relative() && was.Module() != "" && is.Module() != "" {
		was, is = was.Module(), is.Module()
	}
	if refs.Key(was) == refs.Key(is) {
		was, is = was.Block(), is.Block()
	}
	return append([]string{"", "If the whole module was renamed, add this instead:", ""}, movedLines(was, is)...)
}

// refuseAmbiguity refuses renames that cannot be matched, because a guess could give an instance another one's disk.
func (c *checker) refuseAmbiguity(m *match, d ambiguity) {
	old, fresh := c.holdAndName(m.old, d.old), c.holdAndName(m.fresh, d.fresh)
	if d.module != "" {
		c.refuseShortenedModule(m, d)
		return
	}
	if d.shortened {
		c.refuseShortenedList(m, d)
		return
	}
	now := &m.fresh[d.fresh[0]]
	msg := plan.Message{Code: plan.CodeLikelyRename, Address: now.address, Source: now.source, Blocks: true,
		Summary: fmt.Sprintf("%s is gone and %s is new, and nothing tells which one is which now",
			phrase.List(old, 12), phrase.List(fresh, 12)),
		Detail: []string{"Write a moved block for each that is to be kept, from its old address to its new one,",
			"and a removed block with destroy = true for each that is to go."}}
	if len(old) == 2 && len(fresh) == 1 && old[1] == fresh[0] { // A block that stays has got the body of one that went.
		msg.Summary = fmt.Sprintf("%s is gone and %s is like it now, and nothing tells which one is which",
			old[0], fresh[0])
		msg.Detail = []string{
			fmt.Sprintf("If %s takes over, write a removed block for %s, with destroy = true.", fresh[0], old[0]),
			fmt.Sprintf("If %s was renamed, write a moved block from it to %s, and such a removed block for the "+
				"old %[2]s.", old[0], fresh[0]),
		}
	}
	if len(d.lookalikes) > 0 {
		kept := c.holdAndName(m.old, d.lookalikes)
		msg.Summary = fmt.Sprintf("%s is gone, %s is new and %s is like both, and nothing tells which one is which now",
			old[0], fresh[0], kept[0])
		msg.Detail = []string{
			fmt.Sprintf("If only %s has another name, write a moved block from it to %s.", old[0], fresh[0]),
			fmt.Sprintf("If it is %s now, write one from it to that, and one from %s to %s.",
				kept[0], kept[0], fresh[0]),
			fmt.Sprintf("If %s is to go, write a removed block with destroy = true.", old[0]),
		}
	}
	c.draft.Fail(msg)
}

// refuseShortenedList refuses a shortened list if no removed block states which instances left it.
func (c *checker) refuseShortenedList(m *match, d ambiguity) {
	now := &m.fresh[d.fresh[0]]
	msg := plan.Message{Code: plan.CodeListShifted, Address: now.address.Block(), Source: now.source, Blocks: true,
		Summary: fmt.Sprintf(
			"%s is shorter and the user data or metadata of those that stay changed: nothing tells which machine left",
			now.address.Block()),
		Detail: []string{"Name each one that is to go by the address that it has now; those behind it close up:", ""}}
	msg.Detail = append(msg.Detail, removedLines(now.address.Block()+spec.Address("[N]"))...)
	msg.Detail = append(msg.Detail, "", "Such a block counts once: delete it after the apply. "+
		"With a name for each machine, none is needed to tell them apart.")
	c.draft.Fail(msg)
}

// refuseShortenedModule is refuseShortenedList for the elements of a module.
func (c *checker) refuseShortenedModule(m *match, d ambiguity) {
	last := m.old[d.old[len(d.old)-1]].address
	c.draft.Fail(plan.Message{
		Code: plan.CodeListShifted, Address: d.module, Source: m.fresh[d.fresh[0]].source, Blocks: true,
		Summary: fmt.Sprintf(
			"%s is shorter and the user data or metadata of those that stay changed: nothing tells which machine left",
			d.module),
		Detail: []string{
			fmt.Sprintf("Write a removed block with destroy = true for each that is to go, such as %s,", last),
			"and a moved block for each that closes up.",
			"With a name for each machine, none is needed to tell them apart.",
		}})
}

// holdAndName holds some elements and returns their addresses for a message. A complete block is named once.
func (c *checker) holdAndName(all []element, which []int) []string {
	var names []string
	one := true
	for _, i := range which {
		c.hold(all[i].address)
		names = append(names, string(all[i].address))
		one = one && all[i].address.Block() == all[which[0]].address.Block()
	}
	whole := func(e element) bool { return e.address.Block() == all[which[0]].address.Block() }
	if one && len(which) > 1 &&
		len(slices.DeleteFunc(slices.Clone(all), func(e element) bool { return !whole(e) })) == len(which) {
		return []string{string(all[which[0]].address.Block())}
	}
	return names
}
