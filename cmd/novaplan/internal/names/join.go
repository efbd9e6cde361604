package names

import (
	"cmp"
	"maps"
	"slices"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec"
)

// join returns one directory, in which a guest that both the record and the files have is one entry. Each argument may
// be nil. The first that isn't says which stack a word is about.
func join(record, files, past *Directory) *Directory {
	first := cmp.Or(record, files, past, &Directory{})
	d := &Directory{Stack: first.Stack, Tenant: first.Tenant}
	if record != nil {
		d.Entries = slices.Clone(record.Entries)
	}
	if files != nil {
		d.addFiles(files)
	}
	d.addPast(past)
	return d
}

func (d *Directory) addPast(past *Directory) {
	if past == nil {
		return
	}
	for _, e := range past.Entries {
		e.origin = inPast
		d.Entries = append(d.Entries, e)
	}
	d.bySpelling = nil
}

// addFiles gives each entry of the record its block in the files, and adds the other blocks as entries. Like the
// planner, it goes by the name within a list, then by moved blocks, then by the address. A name that has left one block
// for a new one is last: that is a rename without its moved block, or a replacement.
func (d *Directory) addFiles(files *Directory) {
	declared := addressesOf(files.Entries)
	d.Entries = slices.DeleteFunc(d.Entries, func(e Entry) bool { return e.Absent && declared[e.Address] })
	recorded := addressesOf(d.Entries)
	moves := pendingMoves(files.moved, recorded, declared)
	ownName := func(e *Entry) string { return textIf(e.Name != e.Address.DefaultName(), e.Name) }
	named := func(e *Entry) [2]string { return [2]string{string(e.Address), ownName(e)} }
	listed := func(e *Entry) [2]string {
		return [2]string{string(e.Address.Keyless()), textIf(numbered().MatchString(string(e.Address)), ownName(e))}
	}
	moved := func(e *Entry) [2]string { return [2]string{"", string(moves[e.Address])} }
	placed := func(e *Entry) [2]string { return [2]string{"", string(e.Address)} }
	called := func(e *Entry) [2]string { return [2]string{e.Address.Tenant() + "/" + e.Address.Kind(), e.Name} }
	rest := slices.Clone(files.Entries)
	rest = d.pair(rest, named, named)
	rest = d.pair(rest, listed, listed)
	rest = d.pair(rest, moved, placed)
	rest = d.pair(rest, placed, placed)
	for _, e := range d.pair(rest, called, called) {
		e.origin, e.planned, e.plannedName = inFiles, e.Address, e.Name
		if recorded[e.Address] {
			e.Address = ""
		}
		d.Entries = append(d.Entries, e)
	}
}

var numbered = lazy.Regexp(`\[\d+\]`)

func textIf(ok bool, text string) string {
	if !ok {
		return ""
	}
	return text
}

func addressesOf(entries []Entry) map[spec.Address]bool {
	all := make(map[spec.Address]bool, len(entries))
	for i := range entries {
		all[entries[i].Address] = true
	}
	return all
}

// pair gives each block to the entry that has the same key and no block yet, and returns the other blocks. A key is a
// scope and a value, and fits nothing if the value is empty.
func (d *Directory) pair(blocks []Entry, ofEntry, ofBlock func(*Entry) [2]string) []Entry {
	waiting := map[[2]string]*Entry{}
	for i := 0; i < len(d.Entries) && len(blocks) > 0; i++ {
		if e := &d.Entries[i]; e.planned == "" {
			waiting[ofEntry(e)] = e
		}
	}
	return slices.DeleteFunc(blocks, func(b Entry) bool {
		key := ofBlock(&b)
		e := waiting[key]
		if e == nil || key[1] == "" {
			return false
		}
		e.planned, e.plannedName = b.Address, b.Name
		delete(waiting, key)
		return true
	})
}

// pendingMoves returns where moved blocks send recorded addresses. A block whose destination stays occupied has done
// its work, and was only left in the files.
func pendingMoves(blocks []spec.Moved, recorded, declared map[spec.Address]bool) map[spec.Address]spec.Address {
	moves := map[spec.Address]spec.Address{}
	for from := range recorded {
		to := from
		for range blocks { // A chain of moves ends at the first address that the files declare.
			i := slices.IndexFunc(blocks, func(m spec.Moved) bool { return m.Now(to) != to })
			if i < 0 {
				break
			}
			if to = blocks[i].Now(to); declared[to] {
				moves[from] = to
				break
			}
		}
	}
	for before := -1; before != len(moves); {
		before = len(moves)
		maps.DeleteFunc(moves, func(_, to spec.Address) bool { return recorded[to] && moves[to] == "" })
	}
	return moves
}
