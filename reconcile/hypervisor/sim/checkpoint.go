package sim

import (
	"bufio"
	"encoding/gob"
	"errors"
	"fmt"
	"io"

	"github.com/novaplan/novaplan/reconcile/hypervisor/sim/packed"
)

// checkpointLine begins a compacted journal. It is followed by one part for each host and a last part for shared state
// (see writeSummarized), and then by the lines of later transactions. The line is a change of its own kind, so that
// versions that can't read it report that a later version wrote the file.
const checkpointLine = `[{"k":"summarized"}]` + "\n"

// These lines begin the checkpoints of earlier versions, which have only the parts.
const (
	packedCheckpointLine = `[{"k":"packed"}]` + "\n"
	gobCheckpointLine    = `[{"k":"checkpoint"}]` + "\n"
)

// part is the section of a checkpoint for one host, or for the shared state. Its field names are stored, and so
// are those of all types in it. If one is removed or renamed, checkpoints in which it has a value can't be read.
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
	if _, err := io.WriteString(out, checkpointLine); err != nil {
		return err
	}
	return w.writeSummarized(out)
}

func (w *World) writeParts(write func(*part) error) error {
	for _, h := range w.completeHosts() {
		p := part{Host: h.name, Record: h.hostState, Domains: h.domains, Filters: h.filters, Pools: poolParts(h.pools)}
		if err := write(&p); err != nil {
			return err
		}
	}
	return write(&part{Last: true, Pools: poolParts(w.shared), Deletions: w.deletions, Violations: w.violations})
}

// readCheckpoint reads the checkpoint that a journal begins with, if any, into an empty world, and leaves the input
// at its end. If lazily is set, the input must stay open: hosts are read when they are needed.
func (w *World) readCheckpoint(in *io.SectionReader, lazily bool) error {
	switch {
	case cutLine(in, checkpointLine):
		return w.readSummarized(in, lazily)
	case cutLine(in, packedCheckpointLine):
		return w.readParts(packed.NewReader[part](in).Read)
	case cutLine(in, gobCheckpointLine):
		buffered := bufio.NewReaderSize(in, 64<<10)
		parts := gob.NewDecoder(buffered)
		err := w.readParts(func(p *part) error { return parts.Decode(p) })
		_, _ = in.Seek(-int64(buffered.Buffered()), io.SeekCurrent) // That much has been read.
		return err
	}
	return nil
}

// cutLine reports whether the input begins with the line, and if so skips it.
func cutLine(in *io.SectionReader, line string) bool {
	start := make([]byte, len(line))
	if n, _ := in.ReadAt(start, 0); string(start[:n]) != line {
		return false
	}
	_, _ = in.Seek(int64(len(line)), io.SeekStart)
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
	if errors.Is(err, packed.ErrUnknownField) {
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
