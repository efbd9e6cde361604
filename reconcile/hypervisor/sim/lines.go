package sim

import (
	"encoding/json"
	"io"
	"path"
)

// smallWorld is how many hosts and domains are written as lines of JSON, which people, scripts and older versions
// can read. A checkpoint would save them no time that anybody notices.
const smallWorld = 200

func (w *World) small() bool {
	n := len(w.hosts)
	for _, h := range w.hosts {
		n += len(h.domains)
	}
	return n <= smallWorld
}

// writeLines writes the whole world as changes, one a line.
func (w *World) writeLines(out io.Writer) error {
	lines := json.NewEncoder(out)
	each := func(kind, place, id string, value any) error {
		return lines.Encode([]changeOf[any]{{Kind: kind, Place: place, ID: id, Value: value}})
	}
	for _, name := range w.hostNames() {
		h := w.hosts[name]
		if err := each("host", name, "", h.hostRecord); err != nil {
			return err
		}
		for uuid, d := range h.domains {
			if err := each("domain", name, uuid, d); err != nil {
				return err
			}
		}
		for uuid, f := range h.filters {
			if err := each("filters", name, uuid, f); err != nil {
				return err
			}
		}
		for _, p := range h.pools {
			if err := p.snapshot(each); err != nil {
				return err
			}
		}
	}
	for _, p := range w.shared {
		if err := p.snapshot(each); err != nil {
			return err
		}
	}
	return w.snapshotHistory(each)
}

func (w *World) snapshotHistory(each func(kind, place, id string, value any) error) error {
	for _, d := range w.deletions {
		if err := each("deletion", "", "", d); err != nil {
			return err
		}
	}
	for _, v := range w.violations {
		if err := each("violation", "", "", v); err != nil {
			return err
		}
	}
	return nil
}

func (p *pool) snapshot(each func(kind, place, id string, value any) error) error {
	if err := each("pool", p.host, p.path, p.poolRecord); err != nil {
		return err
	}
	for name, v := range p.volumes {
		if err := each("volume", p.host, path.Join(p.path, name), v); err != nil {
			return err
		}
	}
	return nil
}
