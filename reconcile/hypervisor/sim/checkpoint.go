package sim

import (
	"bufio"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
)

// checkpointLine begins a compacted journal. It is followed by a gob stream with one part for each host and a last part
// for shared state, and then by the lines of later transactions. The line is a change of its own kind, so that versions
// that can't read it report that a later version wrote the file.
const checkpointLine = `[{"k":"checkpoint"}]` + "\n"

// part is the section of a checkpoint for one host, or for the shared state. Its field names are stored, and so
// are those of all types in it.
type part struct {
	Last       bool // marks the part with the shared state
	Host       string
	Record     hostState
	Domains    map[string]*domain
	Filters    map[string]filters
	Pools      []poolPart
	Deletions  []Deletion
	Violations []Violation
}

type poolPart struct {
	Path    string
	Record  poolState
	Volumes map[string]*volume
}

func poolParts(pools map[string]*pool) []poolPart {
	var parts []poolPart
	for _, p := range pools {
		parts = append(parts, poolPart{p.path, p.poolState, p.volumes})
	}
	return parts
}

// writeSnapshot writes the whole world: a small one as JSON lines, a large one as a checkpoint.
func (w *World) writeSnapshot(out io.Writer) error {
	if w.isSmall() {
		return w.writeLines(out)
	}
	return w.writeCheckpoint(out)
}

func (w *World) writeCheckpoint(out io.Writer) error {
	if _, err := io.WriteString(out, checkpointLine); err != nil {
		return err
	}
	write := gob.NewEncoder(out).Encode
	for _, h := range w.sortedHosts() {
		p := part{Host: h.name, Record: h.hostState, Domains: h.domains, Filters: h.filters, Pools: poolParts(h.pools)}
		if err := write(&p); err != nil {
			return err
		}
	}
	return write(&part{Last: true, Pools: poolParts(w.shared), Deletions: w.deletions, Violations: w.violations})
}

// readCheckpoint reads the checkpoint that a journal begins with, if any, into an empty world, and leaves the input
// at its end.
func (w *World) readCheckpoint(in *bufio.Reader) error {
	switch {
	case cutLine(in, checkpointLine):
		parts := gob.NewDecoder(in)
		return w.readParts(func(p *part) error { return parts.Decode(p) })
	case cutLine(in, packedLine):
		return w.readParts((&packedReader{in: in}).readPart)
	case cutLine(in, summarizedLine):
		return w.readParts((&packedReader{in: in}).readSummarizedPart)
	}
	return nil
}

// cutLine reports whether the input begins with the line, and if so skips it.
func cutLine(in *bufio.Reader, line string) bool {
	if start, _ := in.Peek(len(line)); string(start) != line {
		return false
	}
	_, _ = in.Discard(len(line)) // The line is in the buffer.
	return true
}

func (w *World) readParts(read func(*part) error) error {
	for {
		var p part
		if err := read(&p); err != nil {
			return err
		}
		if w.addPart(&p); p.Last {
			return nil
		}
	}
}

func (w *World) addPart(p *part) {
	for _, saved := range p.Pools {
		pool := w.poolOf(p.Host, saved.Path)
		pool.poolState, pool.volumes = saved.Record, orEmpty(saved.Volumes)
		pool.recountUsed()
	}
	if p.Last {
		w.deletions, w.violations = p.Deletions, p.Violations
		return
	}
	h := w.host(p.Host)
	h.hostState, h.domains, h.filters = p.Record, orEmpty(p.Domains), orEmpty(p.Filters)
	h.names = make(map[string]string, len(h.domains))
	for uuid, d := range h.domains {
		h.names[d.Def.Name] = uuid
	}
}

// explainCheckpoint says what to do about an error of reading a checkpoint.
func explainCheckpoint(err error) error {
	if errors.Is(err, errUnknownField) {
		return fmt.Errorf("%s was written by another version of novaplan (%w); use that one", journalName, err)
	}
	return fmt.Errorf("%s is damaged (%w); remove the folder to begin with new hosts", journalName, err)
}

func orEmpty[V any](m map[string]V) map[string]V {
	if m == nil {
		return map[string]V{}
	}
	return m
}
