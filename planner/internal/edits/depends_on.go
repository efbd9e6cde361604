package edits

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/specdiff"
)

// longList is the most addresses that the edit of a depends_on spells out in a row.
const longList = 16

// abridger shortens the values of depends_on for their lines. When a large block grows, each of its dependents would
// otherwise list all its elements twice.
type abridger struct {
	old, now           []spec.Address // of the last instance; those of one block are mostly equal
	shortOld, shortNow []spec.Address
}

// abridged returns the edit of a block, with short stand-ins for a long depends_on. They differ if the lists do.
func (a *abridger) abridged(b specdiff.Block) specdiff.Block {
	old, isInstance := b.Old.(*spec.Instance)
	if !isInstance {
		return b
	}
	was, is := *old, *b.New.(*spec.Instance)
	if max(len(was.DependsOn), len(is.DependsOn)) <= longList {
		return b
	}
	if !spec.SameList(a.old, was.DependsOn) || !spec.SameList(a.now, is.DependsOn) {
		kept, removed := split(was.DependsOn, is.DependsOn)
		_, added := split(is.DependsOn, was.DependsOn)
		a.shortOld = slices.Concat(abridge(kept), abridge(removed))
		a.shortNow = slices.Concat(abridge(kept), abridge(added))
	}
	a.old, a.now, was.DependsOn, is.DependsOn = was.DependsOn, is.DependsOn, a.shortOld, a.shortNow
	return specdiff.Block{Address: b.Address, Old: &was, New: &is}
}

// split returns the addresses of a list that are among the others, and those that aren't.
func split(list, others []spec.Address) (common, own []spec.Address) {
	others = slices.Sorted(slices.Values(others))
	for _, a := range list {
		if _, found := slices.BinarySearch(others, a); found {
			common = append(common, a)
		} else {
			own = append(own, a)
		}
	}
	return common, own
}

func abridge(list []spec.Address) []spec.Address {
	if len(list) <= longList {
		return list
	}
	return []spec.Address{spec.Address(fmt.Sprintf("%s and %d more", list[0], len(list)-1))}
}
