package render

import (
	"cmp"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// maxVariants limits the lines for the details in which the changes of one row differ.
const maxVariants = 8

// writeNotes writes the lines below a row. Texts and marks are the same for all its changes; see notesKey.
func (t *planText) writeNotes(g *group) {
	first, paint := g.rows[0], t.o.Palette
	if !t.o.Concise {
		t.writeVariants(g)
		for _, text := range first.Texts {
			for _, line := range text.Lines {
				if at, isPosition := strings.CutPrefix(line, "@"); isPosition {
					line = paint.Faint(text.Name + "," + at + ":")
				}
				t.line("      %s", line)
			}
		}
	}
	for _, consequence := range first.Weakens {
		t.line("      %s %s", paint.Bad("WEAKENS a protection:"), consequence)
	}
	if first.Irreversible != "" {
		t.line("      %s %s", paint.Warn("CAN'T BE UNDONE:"), first.Irreversible)
	}
}

// notesKey is equal for changes that have the same texts and marks.
func notesKey(c *wire.Change) string {
	key := c.Irreversible + strings.Join(c.Weakens, "\n")
	for _, text := range c.Texts {
		key += text.Name + strings.Join(text.Lines, "\n")
	}
	return key
}

// writeVariants writes the details that only some changes of a row have.
func (t *planText) writeVariants(g *group) {
	if len(g.rows) == 1 || isMove(g.rows[0]) {
		return
	}
	own := func(c *wire.Change) string {
		addresses := c.KnownFacts().AddressDetails // The end of the apply lists those.
		return strings.Join(slices.DeleteFunc(slices.Clone(c.Details), func(d string) bool {
			return slices.Contains(g.details, d) || slices.Contains(addresses, d)
		}), ", ")
	}
	variants := slices.DeleteFunc(groupInOrder(g.rows, own), func(rows []*wire.Change) bool {
		return own(rows[0]) == ""
	})
	for i, rows := range variants {
		if i == maxVariants && g.sign.rank != rankTerminate {
			t.line("      ... %d more; -o wide lists all", len(variants)-i)
			return
		}
		names := keyOf(rows[0])
		if len(rows) > 1 {
			names = cmp.Or(sortedKeyRanges(rows), names+" and "+Count(len(rows)-1, "other"))
		}
		t.line("      %s: %s", names, own(rows[0]))
	}
}

// marks returns the sentences of the summary that count weakened protections and irreversible changes.
func (t *planText) marks() (text string) {
	weakened, irreversible := 0, 0
	for i := range t.p.Changes {
		if weakened += len(t.p.Changes[i].Weakens); t.p.Changes[i].Irreversible != "" {
			irreversible++
		}
	}
	if weakened > 0 {
		text += " " + t.o.Palette.Bad("WEAKENS "+Count(weakened, "protection")+".")
	}
	if irreversible > 0 {
		text += " " + t.o.Palette.Warn(Count(irreversible, "change")+" CAN'T BE UNDONE.")
	}
	return text
}
