package state

import (
	"slices"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// Rename is a moved block that came into force.
type Rename struct {
	At       time.Time
	From, To spec.Address
}

// Renames returns the moved blocks of the kept revisions, oldest first. A block that stays in the spec over several
// revisions appears once. Readers of the history need them, because events keep their original addresses.
func (st State) Renames() []Rename {
	var found []Rename
	before := map[string][]spec.Moved{} // by tenant
	for _, rev := range st.Revisions.All() {
		moved := st.movedBlocks(rev)
		for _, m := range moved {
			same := func(b spec.Moved) bool { return b.From == m.From && b.To == m.To }
			if !slices.ContainsFunc(before[rev.TenantName()], same) {
				found = append(found, Rename{At: rev.At, From: m.From, To: m.To})
			}
		}
		before[rev.TenantName()] = moved
	}
	return found
}

// movedBlocks decodes the moved blocks of a revision from its first chunk. It returns nil for an unreadable revision;
// that error is reported where the revision is used.
func (st State) movedBlocks(rev *Revision) []spec.Moved {
	if len(rev.Chunks) == 0 {
		return nil
	}
	t := transition{State: st}
	chunks, refused := t.findChunks(rev.Chunks[:1])
	if refused != nil {
		return nil
	}
	head, err := DecodeSpec(chunks...)
	if err != nil {
		return nil
	}
	return head.Moved
}

// Was returns the address that a, or an element of the block a, had before the rename, or "" if it is not affected.
func (r Rename) Was(a spec.Address) spec.Address {
	if r.To != a && r.To.Block() == a {
		return r.From
	}
	if was := (spec.Moved{From: r.From, To: r.To}).Was(a); was != a {
		return was
	}
	return ""
}
