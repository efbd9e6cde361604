package state

import (
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/spec"
)

// PoolManager is the one host that may change a shared pool whose type doesn't arbitrate between hosts, as oVirt's
// storage pool manager is.
type PoolManager struct {
	Host    spec.Address `json:"host"`
	Machine string       `json:"machine"` // the host's UUID
	Boot    string       `json:"boot"`    // its boot ID; no change outlasts that boot
	Turn    uint64       `json:"turn"`    // counts the pool's managers
	// Unanswered counts the changes that are under way or whose answer was lost. Each may still take effect.
	Unanswered int `json:"unanswered,omitempty"`
}

// ChangePool is committed before a change is sent to a pool's manager, and again once it was answered.
type ChangePool struct {
	Path  string `json:"path"`
	Turn  uint64 `json:"turn"` // of the manager that the proposer read
	Epoch uint64 `json:"epoch"`
	// Next makes another host the manager first, or the same one after a reboot. Its counts are ignored.
	Next *PoolManager `json:"next,omitempty"`
	// Evidence says why the unanswered changes of the old manager can't take effect any more.
	Evidence string `json:"evidence,omitempty"`
	Answered bool   `json:"answered,omitempty"`
}

// ManagerOf returns the manager of the pool with a path. It has no Host before the pool's first change.
func (st State) ManagerOf(path string) PoolManager {
	if m, ok := st.PoolManagers.Get(path); ok {
		return *m
	}
	return PoolManager{}
}

// PoolsAwaiting returns the paths of the pools that have an unanswered change on a host.
func (st State) PoolsAwaiting(host spec.Address) (paths []string) {
	for path, m := range st.PoolManagers.All() {
		if m.Host == host && m.Unanswered > 0 {
			paths = append(paths, path)
		}
	}
	return paths
}

// AdviseLeftManager returns the remedy for a pool that awaits a host which has left the spec.
func AdviseLeftManager(host spec.Address) string {
	return "put its block back, reboot it, or switch it off and run " + advise.Command("takeover -host-gone %s", host)
}

func (t *transition) changePool(c *ChangePool) *Refusal {
	if refused := t.requireLevel(levelTeams); refused != nil {
		return refused
	}
	m := t.ManagerOf(c.Path)
	switch {
	case c.Turn != m.Turn:
		return refuse(Stale, "pool %s has got another manager meanwhile", c.Path)
	case c.Answered && m.Unanswered == 0, c.Next == nil && m.Host == "":
		return refuse(Invalid, "pool %s has no such change", c.Path)
	case c.Answered:
		m.Unanswered--
	case c.Epoch != t.entry.Term:
		return refuse(WrongEpoch, "another leader was elected before pool %s was changed", c.Path)
	case c.Next == nil:
		m.Unanswered++
	case m.Unanswered > 0 && c.Evidence == "":
		return refuse(WrongPhase, "%s may still be changing pool %s", m.Host, c.Path)
	default:
		m = *c.Next
		m.Turn, m.Unanswered = c.Turn+1, 1
		message := "manages pool " + c.Path
		if c.Evidence != "" {
			message += ": " + c.Evidence
		}
		t.addEvent(Event{Kind: "host", Address: m.Host, Message: message})
	}
	t.PoolManagers = t.PoolManagers.With(c.Path, &m)
	return nil
}

// renameManagers follows hosts to their new addresses.
func (t *transition) renameManagers(rename func(*Host)) {
	for path, was := range t.PoolManagers.All() {
		m, h := *was, Host{Address: was.Host}
		rename(&h)
		m.Host = h.Address
		t.PoolManagers = t.PoolManagers.With(path, &m)
	}
}
