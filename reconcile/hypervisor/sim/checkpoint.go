package sim

import (
	"bufio"
	"encoding/gob"
	"io"
)

// checkpointLine begins a journal that was compacted. A gob stream of one part for each host follows, and a last one
// for what hosts share; then come the lines of later turns. Gob is read several times as fast as JSON. The line is a
// change of its own kind, so that a version without checkpoints says that a later one wrote the file.
const checkpointLine = `[{"k":"checkpoint"}]` + "\n"

// part is what a checkpoint holds of one host, or of the world beside its hosts.
type part struct {
	Last       bool // it is of no host
	Host       string
	Record     hostRecord
	Domains    map[string]*domain
	Filters    map[string]filters
	Pools      []poolPart
	Deletions  []Deletion
	Violations []Violation
}

type poolPart struct {
	Path    string
	Record  poolRecord
	Volumes map[string]*volume
}

func poolParts(pools map[string]*pool) []poolPart {
	var parts []poolPart
	for _, p := range pools {
		parts = append(parts, poolPart{p.path, p.poolRecord, p.volumes})
	}
	return parts
}

// snapshot writes the whole world, a large one as a checkpoint.
func (w *World) snapshot(out io.Writer) error {
	if w.small() {
		return w.writeLines(out)
	}
	if _, err := io.WriteString(out, checkpointLine); err != nil {
		return err
	}
	parts := gob.NewEncoder(out)
	for _, name := range w.hostNames() {
		h := w.hosts[name]
		p := part{Host: name, Record: h.hostRecord, Domains: h.domains, Filters: h.filters, Pools: poolParts(h.pools)}
		if err := parts.Encode(&p); err != nil {
			return err
		}
	}
	return parts.Encode(&part{Last: true, Pools: poolParts(w.shared), Deletions: w.deletions, Violations: w.violations})
}

// readCheckpoint reads the parts of a checkpoint into an empty world, and nothing of what follows them.
func (w *World) readCheckpoint(in *bufio.Reader) error {
	for parts := gob.NewDecoder(in); ; {
		var p part
		if err := parts.Decode(&p); err != nil {
			return err
		}
		for _, saved := range p.Pools {
			pool := w.poolOf(p.Host, saved.Path)
			pool.poolRecord, pool.volumes = saved.Record, orEmpty(saved.Volumes)
		}
		if p.Last {
			w.deletions, w.violations = p.Deletions, p.Violations
			return nil
		}
		h := w.host(p.Host)
		h.hostRecord, h.domains, h.filters = p.Record, orEmpty(p.Domains), orEmpty(p.Filters)
	}
}

func orEmpty[V any](m map[string]V) map[string]V {
	if m == nil {
		return map[string]V{}
	}
	return m
}
