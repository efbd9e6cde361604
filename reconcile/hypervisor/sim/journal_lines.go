package sim

import (
	"encoding/json"
	"io"
	"path"
)

// smallWorld is the number of hosts and domains up to which a snapshot is written as JSON lines, which people and
// scripts can read. At that size a checkpoint saves no noticeable time.
const smallWorld = 200

func (w *World) isSmall() bool {
	n := len(w.hosts)
	for _, h := range w.hosts {
		n += len(h.domains)
	}
	return n <= smallWorld
}

// writeLines writes the whole world as changes, one a line.
func (w *World) writeLines(out io.Writer) error {
	lines := json.NewEncoder(out)
	each := func(kind, hostName, id string, value any) error {
		return lines.Encode([]changeOf[any]{{Kind: kind, Host: hostName, ID: id, Value: value}})
	}
	for _, h := range w.sortedHosts() {
		if err := each("host", h.name, "", h.hostState); err != nil {
			return err
		}
		for uuid, d := range h.domains {
			if err := each("domain", h.name, uuid, d); err != nil {
				return err
			}
		}
		for uuid, f := range h.filters {
			if err := each("filters", h.name, uuid, f); err != nil {
				return err
			}
		}
		for _, p := range h.pools {
			if err := p.writeLines(each); err != nil {
				return err
			}
		}
	}
	for _, p := range w.shared {
		if err := p.writeLines(each); err != nil {
			return err
		}
	}
	return w.writeHistory(each)
}

func (w *World) writeHistory(each func(kind, hostName, id string, value any) error) error {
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

func (p *pool) writeLines(each func(kind, hostName, id string, value any) error) error {
	if err := each("pool", p.host, p.path, p.poolState); err != nil {
		return err
	}
	for name, v := range p.volumes {
		if err := each("volume", p.host, path.Join(p.path, name), v); err != nil {
			return err
		}
	}
	return nil
}
