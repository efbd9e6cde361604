package planner

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// whoIsWho refuses a change by which machines or volumes would become others, or be lost though only their names
// changed. It says which is which, and prints the blocks that keep them as they are; a removed block says what is to
// go. Only a proposal is looked at: once approved, it was meant.
func (c *computation) whoIsWho() {
	if c.desired.Base == nil || c.options.Destroy {
		return
	}
	base := c.desired.Base.Spec
	there := recorded(c.st)
	ch := changeOf(base, c.spec, there, func(a spec.Address) bool {
		return c.leftAlone(a) || !there(a) && (len(c.work[a]) > 0 || c.volumes[a] != nil && c.volumes[a].have != nil)
	})
	var found []*shuffle
	var renamed [][]step
	all := []*match{ch.machines, ch.volumes, c.snapshotsOf(ch)}
	for _, m := range all {
		s, steps := m.shuffles()
		found, renamed = append(found, s...), append(renamed, m.fewest(steps))
		for _, one := range steps {
			c.leaveAlone(one.from, one.to)
			c.leaveBlock(m, one.from.Block())
		}
	}
	c.inPlace(ch, found)
	c.shuffled(found)
	for i, m := range all {
		for _, s := range renamed[i] {
			c.likelyRename(s)
		}
		for _, d := range m.doubts {
			c.unclear(m, d)
		}
	}
}

// leaveBlock leaves alone what there is of a block of which something is refused: the rest of the edit may not be meant
// either.
func (c *computation) leaveBlock(m *match, block spec.Address) {
	for i := range m.old {
		if a := m.old[i].address; a.Block() == block {
			c.leaveAlone(a)
		}
	}
}

// snapshotsOf compares snapshots, which are images of machines.
func (c *computation) snapshotsOf(ch *change) *match {
	wanted := addressesOf(&spec.Spec{Snapshots: c.spec.Snapshots})
	var old, fresh []element
	for _, s := range ch.base.Snapshots {
		if _, there := c.st.Snapshots.Get(string(s.Address)); there && !wanted[s.Address] {
			old = append(old, element{address: s.Address, name: s.Name, owner: string(s.Instance)})
		}
	}
	for _, s := range c.spec.Snapshots {
		if _, there := c.st.Snapshots.Get(string(s.Address)); !there && c.snapshotJob(s.Address) == nil {
			fresh = append(fresh, element{
				address: s.Address, name: s.Name, source: s.Source, owner: string(ch.machines.formerly(s.Instance)),
			})
		}
	}
	return ch.matched(old, fresh)
}

// shuffled refuses what would have things take each other's places.
func (c *computation) shuffled(found []*shuffle) {
	if len(found) == 0 {
		return
	}
	lists := map[spec.Address]bool{}
	for _, s := range found {
		lists[s.list] = true
		c.leaveAlone(s.leaving()...)
		for _, one := range s.steps {
			c.leaveAlone(one.to)
		}
		for i := range s.ended {
			c.leaveAlone(s.ended[i].address)
		}
	}
	for b := range (&spec.Spec{Instances: c.spec.Instances, Volumes: c.spec.Volumes}).Heads() {
		if lists[b.Address.Block()] {
			c.leaveAlone(b.Address)
		}
	}
	if c.waitsToShift(found) {
		return
	}
	first := found[0]
	m := Message{Code: CodeListShifted, Address: first.at(), Source: first.source, Blocks: true}
	var blocks []string
	for _, s := range found {
		m.Detail = append(m.Detail, s.told()...)
		blocks = append(blocks, s.blocks()...)
	}
	advice := "To keep each as it is, add:"
	if slices.ContainsFunc(found, func(s *shuffle) bool { return len(s.gone) > 0 && len(s.fresh) > 0 }) {
		advice = "If some only have new names, change the names in one apply and the list in another. " +
			"If they are to go, add:"
	}
	m.Detail = append(m.Detail, "", advice, "")
	m.Detail = append(m.Detail, blocks...)
	if first.list == "" {
		m.Summary = fmt.Sprintf("%s seems to be %s now: what was made for one block would become another's",
			first.few[0].from, first.few[0].to)
		m.Detail = append(m.Detail,
			"", "If one of them is to go instead, write a removed block for it, with destroy = true.")
	} else {
		m.Summary = fmt.Sprintf("%s is a list that was edited before its end: what was made for one element would "+
			"become another's", first.list)
		m.Detail = append(m.Detail,
			"", "With for_each in place of count, an element's address doesn't depend on its place.")
	}
	c.fail(m)
}

// waitsToShift says why things stay as they are though the blocks for them are written.
func (c *computation) waitsToShift(found []*shuffle) bool {
	for _, s := range found {
		if !s.agreed(c.spec) {
			return false
		}
	}
	first := found[0]
	m := Message{Code: CodeListShifted, Address: first.at(), Source: first.source, Blocks: true}
	for _, s := range found {
		if at := busy(c.st, s); at != "" {
			m.Summary = fmt.Sprintf("%s can't have its moved blocks carried out yet: something is being done to %s",
				s.at(), at)
			m.Detail = []string{"Apply again when that has ended; `novaplan status` shows it."}
		}
	}
	if c.st.Level < state.LevelContent {
		m.Summary = fmt.Sprintf("%s can't have its moved blocks carried out yet: "+
			"not every member of the cluster knows such moves", first.at())
		m.Detail = []string{"Update all members first."}
	}
	if m.Summary == "" {
		return false
	}
	c.fail(m)
	return true
}

// told says which thing is which.
func (s *shuffle) told() []string {
	var lines []string
	for _, one := range s.steps {
		lines = append(lines, fmt.Sprintf("%s was %s and is %s now.", one.name, one.from, one.to))
	}
	where := "in the list"
	if s.list == "" {
		where = "in the spec"
	}
	for _, e := range slices.Concat(s.gone, s.ended) {
		lines = append(lines,
			fmt.Sprintf("%s was %s and isn't %s any more: %s.", e.name, e.address, where, ends(e.address)))
	}
	for _, e := range s.fresh {
		lines = append(lines, fmt.Sprintf("%s is new, as %s.", e.name, e.address))
	}
	return lines
}

func ends(a spec.Address) string {
	if a.Kind() == "volume" {
		return "its data goes to the trash"
	}
	return "it is terminated"
}

// blocks are what to write so that everything stays what it is.
func (s *shuffle) blocks() []string {
	var lines []string
	for _, one := range s.few {
		lines = append(lines, movedLines(one.from, one.to)...)
	}
	for _, e := range s.gone {
		lines = append(lines, removedLines(e.address)...)
	}
	return lines
}

func movedLines(from, to spec.Address) []string {
	return []string{"moved {", fmt.Sprintf("  from = %s", from), fmt.Sprintf("  to   = %s", to), "}"}
}

func removedLines(from spec.Address) []string {
	return []string{"removed {", fmt.Sprintf("  from    = %s", from), "  destroy = true", "}"}
}

// inPlace refuses removed blocks about elements that are in the spec, when nothing takes their place.
func (c *computation) inPlace(ch *change, found []*shuffle) {
	for _, r := range c.spec.Removed {
		wanted := c.index.Instances[r.From] != nil || c.index.Volumes[r.From] != nil
		if !wanted || r.Parked != "" || ch.had(r) ||
			slices.ContainsFunc(found, func(s *shuffle) bool { return slices.Contains(s.leaving(), r.From) }) {
			continue
		}
		c.fail(Message{Code: CodeInSpec, Address: r.From, Source: r.Source, Blocks: true,
			Summary: fmt.Sprintf("%s is still in the spec, and nothing takes its place: it can't be removed", r.From),
			Detail:  []string{"Take the element out of its list too, or delete the removed block."}})
	}
}

// likelyRename refuses what looks renamed: what only has another name must not cost anybody a disk.
func (c *computation) likelyRename(s step) {
	alike := "with an equal body"
	if !s.equal {
		alike = "and much like it"
	}
	c.fail(Message{Code: CodeLikelyRename, Address: s.to, Source: s.source, Blocks: true,
		Summary: fmt.Sprintf("%s is gone and %s is new, %s: was it renamed?", s.from, s.to, alike),
		Detail: append(append([]string{"If so, add:", ""}, movedLines(s.from, s.to)...), "",
			"If the old one is to be destroyed and a new one made, write a removed block in its place, "+
				"with destroy = true.")})
}

// unclear refuses what may have been renamed when nothing tells which is which: a guess would give somebody another
// one's disk.
func (c *computation) unclear(m *match, d doubt) {
	old, fresh := c.doubtful(m.old, d.old), c.doubtful(m.fresh, d.fresh)
	if d.shortened {
		c.whichLeft(m, d)
		return
	}
	now := &m.fresh[d.fresh[0]]
	msg := Message{Code: CodeLikelyRename, Address: now.address, Source: now.source, Blocks: true,
		Summary: fmt.Sprintf("%s is gone and %s is new, and nothing tells which one is which now",
			joinNames(old, 12), joinNames(fresh, 12)),
		Detail: []string{"Write a moved block for each that is to be kept, from its old address to its new one,",
			"and a removed block with destroy = true for each that is to go."}}
	if len(d.beside) > 0 {
		kept := c.doubtful(m.old, d.beside)
		msg.Summary = fmt.Sprintf("%s is gone, %s is new and %s is like both, and nothing tells which one is which now",
			old[0], fresh[0], kept[0])
		msg.Detail = []string{
			fmt.Sprintf("If only %s has another name, write a moved block from it to %s.", old[0], fresh[0]),
			fmt.Sprintf("If it is %s now, write one from it to that, and one from %s to %s.",
				kept[0], kept[0], fresh[0]),
			fmt.Sprintf("If %s is to go, write a removed block with destroy = true.", old[0]),
		}
	}
	c.fail(msg)
}

// doubtful leaves things alone, and returns what they are called: the elements of one block by its name.
func (c *computation) doubtful(all []element, which []int) []string {
	var names []string
	one := true
	for _, i := range which {
		c.leaveAlone(all[i].address)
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
