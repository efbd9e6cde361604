package identity

import (
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/planner/internal/refs"
	"github.com/novaplan/novaplan/spec"
)

// pairLists pairs the elements of the lists that were edited in more than their length, and returns those lists.
func (m *match) pairLists() map[spec.Address]bool {
	by := map[spec.Address]*listMatch{}
	var all []*listMatch
	var blocks blockFinder
	of := func(a spec.Address) *listMatch {
		block := blocks.of(a)
		if block == a {
			return nil
		}
		if by[block] == nil {
			by[block] = &listMatch{match: m}
			all = append(all, by[block])
		}
		return by[block]
	}
	for j := range m.fresh {
		if l := of(m.fresh[j].address); l != nil {
			l.fresh = append(l.fresh, j)
		}
	}
	for i := range m.old {
		if l := of(m.old[i].address); l != nil {
			l.old = append(l.old, i)
		}
	}
	edited := map[spec.Address]bool{}
	for _, l := range all {
		if len(l.old) > 0 && len(l.fresh) > 0 && l.mayHaveShifted() {
			edited[m.old[l.old[0]].address.Block()] = true
			l.pairElements()
		}
	}
	return edited
}

// listMatch is the part of a match that concerns one block with count or for_each.
type listMatch struct {
	*match
	old, fresh    []int
	shrunk        bool // one of its addresses is gone
	followsOwners bool // it is a list of volumes that moved with their instances
}

// mayHaveShifted is a quick test for whether an address may now stand for another element.
func (l *listMatch) mayHaveShifted() bool {
	l.shrunk = l.hasLostAddress()
	changed, came := false, false
	kept := true // whether all elements are unchanged except for their volumes
	for _, j := range l.fresh {
		e := &l.match.fresh[j]
		i, exists := l.oldAt[e.address]
		if !exists {
			came, kept = true, false
			continue
		}
		old := &l.match.old[i]
		l.followsOwners = l.followsOwners || l.followsOwner(old.owner, e.owner)
		changed = changed || !old.same(e) || old.owner != e.owner || l.edit.isRemoved(e.address)
		kept = kept && old.sameExceptVolumes(e)
	}
	switch _, numbered := refs.Number(l.match.fresh[l.fresh[0]].address); {
	case l.followsOwners, came && l.shrunk && numbered:
		return true
	case kept && !l.wouldLoseData():
		return false // The user only reassigns volumes, which loses nothing.
	}
	return changed
}

// followsOwner reports whether a volume has another owner because its own instance got a new address or left a
// shortened list. Otherwise the user is giving it to another instance, which loses nothing.
func (l *listMatch) followsOwner(before, now string) bool {
	if before == now || before == "" || now == "" {
		return false
	}
	was := spec.Address(before)
	now, isNew := strings.CutPrefix(now, newOwnerPrefix)
	switch becomes := l.edit.instances.newAddress(was); {
	case becomes == "":
		return isNew || l.shrunk
	case becomes != was:
		return true
	}
	return !isNew && l.edit.instances.newAddress(spec.Address(now)) != spec.Address(now)
}

// hasLostAddress reports whether the address of an old element is no longer in the list.
func (l *listMatch) hasLostAddress() bool {
	return slices.ContainsFunc(l.old, func(i int) bool { _, stays := l.freshAt[l.match.old[i].address]; return !stays })
}

// wouldLoseData reports whether data would be destroyed if every element kept its address.
func (l *listMatch) wouldLoseData() bool {
	return l.hasLostAddress() || slices.ContainsFunc(l.fresh, func(j int) bool {
		i, exists := l.oldAt[l.match.fresh[j].address]
		return exists && l.match.old[i].losesDataAs(&l.match.fresh[j])
	})
}

func (l *listMatch) pairElements() {
	if l.pairSingleEdit() {
		return
	}
	old, fresh := make([]element, 0, len(l.old)), make([]element, 0, len(l.fresh))
	var i0, j0 []int
	for _, i := range l.old {
		if l.freshOf[i] == none && !l.edit.isRemoved(l.match.old[i].address) {
			old, i0 = append(old, l.match.old[i].withTraits()), append(i0, i)
		}
	}
	for _, j := range l.fresh {
		if l.oldOf[j] == none {
			fresh, j0 = append(fresh, l.match.fresh[j].withTraits()), append(j0, j)
		}
	}
	// Counting alone misses a shortened list that has an element which was never created.
	_, numbered := refs.Number(l.match.old[l.old[0]].address)
	if shortened := len(l.fresh) < len(l.old) ||
		numbered && l.hasLostAddress(); shortened && areIndistinguishable(old, fresh) {
		l.pairInOrder(i0, j0)
		return
	}
	p := &pairing{old: old, fresh: fresh, losesData: l.wouldLoseData(), followsOwners: l.followsOwners}
	for j, i := range p.pair() {
		if i != none {
			l.link(j0[j], i0[i])
		}
	}
}

// pairSingleEdit pairs a list of instances by address if it keeps all its addresses and only one element was edited.
// The full pairing would reach the same result from the common ends, at a much higher cost.
func (l *listMatch) pairSingleEdit() bool {
	if len(l.old) != len(l.fresh) {
		return false
	}
	edited := 0
	for n, i := range l.old {
		j := l.fresh[n]
		old, now := &l.match.old[i], &l.match.fresh[j]
		if old.in == nil || old.address != now.address || l.freshOf[i] != none || l.oldOf[j] != none ||
			l.edit.isRemoved(old.address) {
			return false
		}
		if !old.same(now) || !sameBody(old, now) {
			if edited++; edited > 1 {
				return false
			}
		}
	}
	for n, i := range l.old {
		l.link(l.fresh[n], i)
	}
	return true
}

// areIndistinguishable reports whether the instances of a list differ only in user data or metadata that has changed.
// Such text may contain the element's index or the whole list. When one element leaves, it then changes for the others
// too, and nothing shows which one left.
func areIndistinguishable(old, fresh []element) bool {
	if len(old) == 0 || len(fresh) == 0 || old[0].in == nil {
		return false
	}
	p := &pairing{old: old, fresh: fresh, losesData: true}
	if len(p.identifyingTraits()) > 0 {
		return false
	}
	userData := func(e *element) string { return string(e.in.UserData.HMAC) }
	metadata := func(e *element) string { return fmt.Sprint(metadataPairs(e.in)) }
	return slices.ContainsFunc([]trait{userData, metadata}, func(text trait) bool {
		had := indexByTrait(old, text)
		unknown := func(e element) bool { _, known := had[text(&e)]; return !known }
		return len(had) == len(old) && slices.ContainsFunc(fresh, unknown)
	})
}

// pairInOrder pairs the indistinguishable elements of a shortened list. If removed blocks name those that leave, the
// others close up. Otherwise the list is ambiguous.
func (l *listMatch) pairInOrder(old, fresh []int) {
	if len(old) > len(fresh) {
		l.ambiguities = append(l.ambiguities, ambiguity{old: old, fresh: fresh, shortened: true})
		return
	}
	for n := range old {
		l.link(fresh[n], old[n])
	}
}
