package lang

import (
	"bytes"
	"slices"

	"github.com/hashicorp/hcl/v2"
)

// Generated specs have thousands of instance blocks that differ in their labels alone. A body that equals an
// earlier one byte for byte is neither parsed nor evaluated again. It shares the earlier one's source positions,
// so a folder with a message about an instance is loaded once more without sharing.

// equalBodies maps the text of a body to the label of the first instance block that has it. A nil map shares nothing.
type equalBodies map[string]string

const instanceHead = `instance "`

// splitInstance splits a top-level item into label and body, if it begins like a formatted instance block with a simple
// label.
func splitInstance(item []byte) (label, body []byte, ok bool) {
	rest, ok := bytes.CutPrefix(item, []byte(instanceHead))
	if !ok {
		return nil, nil, false
	}
	label, body, ok = bytes.Cut(rest, []byte(`" {`))
	return label, body, ok && isWord(string(label))
}

// findOrAdd returns the label of an earlier block with the same body as item. If there is none, it remembers item and
// returns "".
func (e equalBodies) findOrAdd(item []byte) string {
	label, body, ok := splitInstance(item)
	if !ok || e == nil {
		return ""
	}
	earlier, known := e[string(body)]
	if !known {
		e[string(body)] = string(label)
	}
	return earlier
}

// collectRepeated adds the block of a chunk that repeats an earlier body.
func (ld *loader) collectRepeated(file string, p chunk) {
	ld.shared = true
	instances := ld.ev.kinds["instance"]
	label, _, _ := splitInstance(p.src)
	at := func(n int) hcl.Pos { return hcl.Pos{Line: p.start.Line, Column: 1 + n, Byte: p.start.Byte + n} }
	end := at(len(instanceHead) + len(label) + 1)
	original := instances.byLabel[p.sameBodyAs]
	if original == nil { // The parser and the scanner disagree. The error makes Load retry without sharing.
		ld.errorf("Unknown instance", "There is no block instance %q.", p.sameBodyAs)
		return
	}
	original.content.shared = true
	ld.blocks.registerBlock(ld.ev, &block{
		label: string(label), content: original.content, original: original,
		def:      hcl.Range{Filename: file, Start: p.start, End: end},
		labelRng: hcl.Range{Filename: file, Start: at(len(instanceHead) - 1), End: end},
	}, instances)
}

// translateRange translates a range in shared content to the corresponding range in b.
func (b *block) translateRange(rng hcl.Range) hcl.Range {
	if b.original == nil {
		return rng
	}
	from, to := b.original.def.End, b.def.End
	shift := func(p hcl.Pos) hcl.Pos {
		if p.Line == from.Line {
			p.Column += to.Column - from.Column
		}
		p.Line, p.Byte = p.Line+to.Line-from.Line, p.Byte+to.Byte-from.Byte
		return p
	}
	return hcl.Range{Filename: b.def.Filename, Start: shift(rng.Start), End: shift(rng.End)}
}

// sharedResult is the value of a shared content, before any element is given its address.
type sharedResult[T any] struct {
	value T
	steps int // the budget spent; each block is charged, so that sharing doesn't affect the limits
}

// decodeCommon evaluates the attributes that are equal for all elements of a block. Blocks with shared content share
// the result.
func (t *table[T]) decodeCommon(ev *evaluator, b *block) T {
	c := b.content
	if known, ok := c.cached.(*sharedResult[T]); ok && known.steps <= ev.budget {
		ev.budget -= known.steps
		return t.copyFor(known.value, b)
	}
	budget := ev.budget
	value := t.newValue(b)
	t.fill(ev, c, scope{block: b}, &value, commonItems)
	t.checkRequired(ev, c, b.title())
	// Content with a list of addresses isn't cached, because each block must be checked for references to itself.
	if c.shared && !slices.ContainsFunc(c.attrs, func(a attrItem) bool { return t.sch.fields[a.field].address }) {
		c.cached = &sharedResult[T]{value, budget - ev.budget}
	}
	return value
}

// maxWarningsChecked bounds the work of needsOwnPositions, which goes through all blocks for each warning.
const maxWarningsChecked = 50

// needsOwnPositions reports whether sharing may have misplaced or swallowed a message.
func (ld *loader) needsOwnPositions(diags hcl.Diagnostics) bool {
	if !ld.shared || ld.ev.cancelled() {
		return false
	}
	return diags.HasErrors() || len(diags) > maxWarningsChecked ||
		slices.ContainsFunc(diags, func(d *hcl.Diagnostic) bool {
			return d.Subject != nil && ld.isInInstance(*d.Subject)
		})
}

// isInInstance reports whether the last addressed block that begins before the given range is an instance.
func (ld *loader) isInInstance(at hcl.Range) bool {
	nearest, kind := -1, ""
	for name, blocks := range ld.ev.kinds {
		for _, b := range blocks.list {
			if start := b.def.Start.Byte; start > nearest && start <= at.Start.Byte && b.def.Filename == at.Filename {
				nearest, kind = start, name
			}
		}
	}
	return kind == "instance"
}
