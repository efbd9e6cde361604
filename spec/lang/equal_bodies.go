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

// splitInstance takes apart a top-level item that begins as fmt writes an instance block with a plain label.
func splitInstance(item []byte) (label, body []byte, ok bool) {
	rest, ok := bytes.CutPrefix(item, []byte(instanceHead))
	if !ok {
		return nil, nil, false
	}
	label, body, ok = bytes.Cut(rest, []byte(`" {`))
	return label, body, ok && isWord(string(label))
}

// first returns the label of an earlier block with the body of item, "" when there is none.
func (e equalBodies) first(item []byte) string {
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

// collectRepeated adds the block of a piece that repeats an earlier body.
func (ld *loader) collectRepeated(file string, p piece) {
	ld.shared = true
	instances := ld.ev.kinds["instance"]
	label, _, _ := splitInstance(p.src)
	at := func(n int) hcl.Pos { return hcl.Pos{Line: p.start.Line, Column: 1 + n, Byte: p.start.Byte + n} }
	end := at(len(instanceHead) + len(label) + 1)
	original := instances.byLabel[p.repeats]
	if original == nil { // the parser saw no block where the scanner did; an error has the folder loaded again
		ld.problem("Unknown instance", "There is no block instance %q.", p.repeats)
		return
	}
	original.content.shared = true
	ld.blocks.addressed(ld.ev, &block{
		label: string(label), content: original.content, original: original,
		def:      hcl.Range{Filename: file, Start: p.start, End: end},
		labelRng: hcl.Range{Filename: file, Start: at(len(instanceHead) - 1), End: end},
	}, instances)
}

// own returns where b has what its content says is at rng.
func (b *block) own(rng hcl.Range) hcl.Range {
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

// evaluated is what a shared content came to, before any element got its address.
type evaluated[T any] struct {
	value T
	steps int // of the folder's budget, which each block pays: limits don't depend on what is shared
}

// common evaluates what all elements of a block have in common, once for all blocks that share its content.
func (t *table[T]) common(ev *evaluator, b *block) T {
	c := b.content
	if known, ok := c.evaluated.(*evaluated[T]); ok && known.steps <= ev.budget {
		ev.budget -= known.steps
		return t.copyFor(known.value, b)
	}
	budget := ev.budget
	value := t.start(b)
	t.fill(ev, c, scope{block: b}, &value, func(perKey bool) bool { return !perKey })
	t.required(ev, c, b.title())
	// A list of addresses is checked for each block, which must not name itself.
	if c.shared && !slices.ContainsFunc(c.attrs, func(a attrItem) bool { return t.sch.fields[a.field].address }) {
		c.evaluated = &evaluated[T]{value, budget - ev.budget}
	}
	return value
}

// mostWarningsChecked bounds the work of needsOwnPositions, which goes through all blocks for each warning.
const mostWarningsChecked = 50

// needsOwnPositions reports whether sharing may have misplaced or swallowed a message.
func (ld *loader) needsOwnPositions(diags hcl.Diagnostics) bool {
	if !ld.shared || ld.ev.cancelled() {
		return false
	}
	return diags.HasErrors() || len(diags) > mostWarningsChecked ||
		slices.ContainsFunc(diags, func(d *hcl.Diagnostic) bool {
			return d.Subject != nil && ld.inInstance(*d.Subject)
		})
}

// inInstance reports whether the last addressed block that begins before a place is an instance.
func (ld *loader) inInstance(at hcl.Range) bool {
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
