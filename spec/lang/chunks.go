package lang

import (
	"bytes"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
)

// chunkBytes is how much source is parsed at a time. The HCL lexer keeps all tokens of a source in
// one growing slice, so that small sources are lexed in half the time of large ones.
const chunkBytes = 1024

// chunk is a run of top-level items of a file that is parsed by itself, or one block that repeats an earlier body.
type chunk struct {
	start hcl.Pos
	src   []byte
	body  *hclsyntax.Body // set by parseChunks
	// sameBodyAs is the label of an earlier instance block with the same body. If set, the chunk isn't parsed.
	sameBodyAs string
}

// loadInChunks parses a large file a few blocks at a time, on all processors. It collects nothing and returns false if
// the file can't be split safely or has errors. The caller then parses the whole file, so that messages don't depend on
// chunk boundaries.
func (ld *loader) loadInChunks(name string, src []byte) bool {
	if len(src) < chunkBytes {
		return false
	}
	boundaries, exceeded, sure := scanSource(src, ld.ev.lim)
	if exceeded != nil || !sure || len(boundaries) == 0 {
		return false
	}
	chunks := ld.splitIntoChunks(src, boundaries)
	if !ld.parseChunks(name, chunks) {
		clear(ld.bodies) // This file's blocks may now be read differently, or not at all.
		return false
	}
	for i, p := range chunks {
		if p.sameBodyAs != "" {
			ld.collectRepeated(name, p)
			continue
		}
		ld.ev.meterLoops(p.body, p.src)
		ld.ev.checkLiterals(p.body, p.src)
		ld.ev.checkObjectKeys(p.body, p.src)
		ld.blocks.collect(ld.ev, p.body)
		chunks[i].body = nil
	}
	return true
}

// splitIntoChunks groups the top-level items between boundaries into chunks.
func (ld *loader) splitIntoChunks(src []byte, boundaries []boundary) []chunk {
	// Each instance block may repeat an earlier body and so become a chunk of its own.
	chunks := make([]chunk, 0, 1+bytes.Count(src, []byte("\n"+instanceHead)))
	open := false // whether the last chunk has room for more items
	from := boundary{line: 1}
	for _, to := range append(boundaries, boundary{offset: len(src)}) {
		p := chunk{start: hcl.Pos{Line: from.line, Column: 1, Byte: from.offset}, src: src[from.offset:to.offset]}
		from = to
		p.sameBodyAs = ld.bodies.findOrAdd(p.src)
		switch {
		case p.sameBodyAs != "":
			chunks, open = append(chunks, p), false
		case open:
			last := &chunks[len(chunks)-1]
			last.src = src[last.start.Byte:to.offset]
			open = len(last.src) < chunkBytes
		case len(p.src) > 0 && string(p.src) != "\n":
			chunks, open = append(chunks, p), len(p.src) < chunkBytes
		}
	}
	return chunks
}

// parseChunks parses the chunks in parallel. It returns false if any chunk has errors.
func (ld *loader) parseChunks(name string, chunks []chunk) bool {
	var next atomic.Int64
	var failed atomic.Bool
	var workers sync.WaitGroup
	for range min(runtime.GOMAXPROCS(0), len(chunks)) {
		workers.Go(func() {
			defer func() {
				if recover() != nil {
					failed.Store(true) // Parsing the whole file repeats the panic where it can be reported.
				}
			}()
			for i := int(next.Add(1)) - 1; i < len(chunks) && !failed.Load(); i = int(next.Add(1)) - 1 {
				p := &chunks[i]
				if p.sameBodyAs != "" {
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

// WithoutOtherInstances returns a large file with the instance blocks blanked out that don't mention a label, so that
// an editor needn't parse them. All else keeps its position, and an empty block stands for each run of blanked ones.
func WithoutOtherInstances(src []byte, label string) []byte {
	if len(src) < 64*chunkBytes {
		return src
	}
	boundaries, exceeded, sure := scanSource(src, Limits{}.withDefaults())
	if exceeded != nil || !sure {
		return src
	}
	out, from, inRun := bytes.Clone(src), 0, false
	for _, to := range append(boundaries, boundary{offset: len(src)}) {
		item := out[from:to.offset]
		from = to.offset
		if !bytes.HasPrefix(item, []byte(instanceHead)) || bytes.Contains(item, []byte(label+`"`)) {
			inRun = inRun && len(bytes.TrimSpace(item)) == 0
			continue
		}
		for i, c := range item {
			if c != '\n' {
				item[i] = ' '
			}
		}
		if !inRun {
			copy(item, "other {}")
		}
		inRun = true
	}
	return out
}
