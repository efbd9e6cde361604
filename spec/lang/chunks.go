package lang

import (
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
)

// pieceBytes is how much source is parsed at a time. The HCL lexer keeps all tokens of a source in
// one growing slice, so that small sources are lexed in half the time of large ones.
const pieceBytes = 1024

// piece is a run of top-level items of a file that is parsed by itself, or one block that repeats an earlier body.
type piece struct {
	start   hcl.Pos
	src     []byte
	body    *hclsyntax.Body // once it is parsed
	repeats string          // the label of the instance block whose body it has; then it isn't parsed
}

// loadInPieces parses a large file a few blocks at a time, on all processors. It reports false, with nothing
// collected, when the file can't be cut without doubt or has mistakes: then it is parsed whole, so that
// messages don't depend on where it was cut.
func (ld *loader) loadInPieces(name string, src []byte) bool {
	if len(src) < pieceBytes {
		return false
	}
	cuts, hit, sure := scanSource(src, ld.ev.lim)
	if hit != nil || !sure || len(cuts) == 0 {
		return false
	}
	pieces := ld.cutUp(src, cuts)
	if !ld.parsePieces(name, pieces) {
		clear(ld.bodies) // its blocks may be read in another way, or not at all
		return false
	}
	for i, p := range pieces {
		if p.repeats != "" {
			ld.collectRepeated(name, p)
			continue
		}
		ld.ev.meter(p.body, p.src)
		ld.ev.checkLiterals(p.body, p.src)
		ld.blocks.collect(ld.ev, p.body)
		pieces[i].body = nil
	}
	return true
}

// cutUp joins the items between cuts into pieces.
func (ld *loader) cutUp(src []byte, cuts []cut) []piece {
	var pieces []piece
	open := false // the last piece takes more items
	from := cut{line: 1}
	for _, to := range append(cuts, cut{offset: len(src)}) {
		p := piece{start: hcl.Pos{Line: from.line, Column: 1, Byte: from.offset}, src: src[from.offset:to.offset]}
		from = to
		switch p.repeats = ld.bodies.first(p.src); {
		case p.repeats != "":
			pieces, open = append(pieces, p), false
		case open:
			last := &pieces[len(pieces)-1]
			last.src = src[last.start.Byte:to.offset]
			open = len(last.src) < pieceBytes
		case len(p.src) > 0 && string(p.src) != "\n":
			pieces, open = append(pieces, p), len(p.src) < pieceBytes
		}
	}
	return pieces
}

// parsePieces fills in the bodies. It reports false when a piece has mistakes.
func (ld *loader) parsePieces(name string, pieces []piece) bool {
	var next atomic.Int64
	var failed atomic.Bool
	var workers sync.WaitGroup
	for range min(runtime.GOMAXPROCS(0), len(pieces)) {
		workers.Go(func() {
			defer func() {
				if recover() != nil {
					failed.Store(true) // the file is parsed whole, where somebody tells of it
				}
			}()
			for i := int(next.Add(1)) - 1; i < len(pieces) && !failed.Load(); i = int(next.Add(1)) - 1 {
				p := &pieces[i]
				if p.repeats != "" {
					continue
				}
				f, diags := hclsyntax.ParseConfig(p.src, name, p.start)
				if diags.HasErrors() || ld.ev.cancelled() {
					failed.Store(true)
					return
				}
				p.body = f.Body.(*hclsyntax.Body)
			}
		})
	}
	workers.Wait()
	return !failed.Load()
}
