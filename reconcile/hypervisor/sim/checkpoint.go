package sim

import (
	"bufio"
	"encoding/gob"
	"io"
)

// checkpointLine begins a compacted journal. It is followed by a gob stream with one part for each host and a last part
// for shared state, and then by the lines of later transactions. Gob decodes several times faster than JSON. The line
// is a change of its own kind, so that versions without checkpoints report that a later version wrote the file.
const checkpointLine = `[{"k":"checkpoint"}]` + "\n"

// part is the section of a checkpoint for one host, or for the shared state. Its field names are stored.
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
	parts := gob.NewEncoder(out)
	for _, name := range w.hostNames() {
		h := w.hosts[name]
		p := part{Host: name, Record: h.hostState, Domains: h.domains, Filters: h.filters, Pools: poolParts(h.pools)}
		if err := parts.Encode(&p); err != nil {
			return err
		}
	}
	return parts.Encode(&part{Last: true, Pools: poolParts(w.shared), Deletions: w.deletions, Violations: w.violations})
}

// readCheckpoint reads a checkpoint into an empty world, and leaves the rest of the input unread.
func (w *World) readCheckpoint(in *bufio.Reader) error {
	for parts := gob.NewDecoder(in); ; {
		var p part
		if err := parts.Decode(&p); err != nil {
			return err
		}
		for _, saved := range p.Pools {
			pool := w.poolOf(p.Host, saved.Path)
			pool.poolState, pool.volumes = saved.Record, orEmpty(saved.Volumes)
		}
		if p.Last {
			w.deletions, w.violations = p.Deletions, p.Violations
			return nil
		}
		h := w.host(p.Host)
		h.hostState, h.domains, h.filters = p.Record, orEmpty(p.Domains), orEmpty(p.Filters)
	}
}

func orEmpty[V any](m map[string]V) map[string]V {
	if m == nil {
		return map[string]V{}
	}
	return m
}
