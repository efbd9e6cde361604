package planner

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
)

// CodePoolIdle is the code of a pool that a host has and that isn't started, or whose storage may not be there.
const CodePoolIdle = "pool-idle"

// Clause says of a pool what is wrong with it, as in "pool /srv/vms CLAUSE".
func (p *IdlePool) Clause() string {
	switch {
	case p.Name == "":
		return "isn't usable: " + p.Why
	case p.Why == "":
		return fmt.Sprintf("is inactive (libvirt calls it %s)", p.Name)
	}
	return fmt.Sprintf("is inactive (libvirt calls it %s), and %s", p.Name, p.Why)
}

// Fix returns the command that makes the pool usable, on the host or from here, if it has that URI. Only who knows the
// host can say whether something has to be mounted first.
func (p *IdlePool) Fix(uri string) string {
	if p.Name == "" || p.Lost {
		return "mount " + p.Path
	}
	start := fmt.Sprintf("virsh -c %s pool-start %s", uri, p.Name)
	if strings.Contains(p.Why, "missing") {
		return fmt.Sprintf("virsh -c %s pool-build %s && %s", uri, p.Name, start)
	}
	return start
}

// idlePools says which pools of a host can't be used as they are. Our own are never started by the host itself: that is
// no news.
func (c *computation) idlePools(h *host) {
	for i := range h.seen.Idle {
		p := &h.seen.Idle[i]
		if p.Why == "" && strings.HasPrefix(p.Name, ownPool) {
			continue
		}
		m := Message{
			Code: CodePoolIdle, Address: h.address(), Source: h.spec.Source,
			Summary: fmt.Sprintf("pool %s of %s %s", p.Path, h.name(), p.Clause()),
		}
		if p.Why == "" {
			m.Detail = []string{"Its storage is there: it is started when something needs it."}
		} else {
			m.Detail = []string{
				"Nothing is put there, so that no disk lands beside the storage that it belongs to.",
				"Once that is mounted, or when nothing has to be: " + p.Fix(h.spec.URI),
			}
			if p.Lost {
				m.Detail[1] = "Mount it on the host; all else follows."
			}
		}
		c.warn(m)
	}
}

// ownPool begins the names of the pools that the libvirt driver defines.
const ownPool = "np-"

// barred says of the pools of a host that take no disk why they don't, by state.Pool.Dir.
func barred(seen *HostObservation) map[string]string {
	if seen == nil {
		return nil
	}
	var why map[string]string
	for i := range seen.Idle {
		if p := &seen.Idle[i]; p.Why != "" {
			if why == nil {
				why = map[string]string{}
			}
			why[state.Pool{Path: p.Path}.Dir()] = p.Clause()
		}
	}
	return why
}
