package reconcile

import (
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/observe"
	"github.com/novaplan/novaplan/spec"
)

// TestPoolsOfAnOlderSpecAreNotRecorded: a brief observation reuses the previous one's pools, however recent it is
// itself.
func TestPoolsOfAnOlderSpecAreNotRecorded(t *testing.T) {
	at := func(revision uint64, when int64, pools ...state.PoolInventory) *observed.Fleet {
		h := &observed.Host{
			Reachable: true, LastSeen: time.Unix(when, 0), Revision: revision, Inventory: state.Inventory{Pools: pools},
		}
		return &observed.Fleet{At: h.LastSeen, Hosts: map[spec.Address]*observed.Host{"host.a": h}}
	}
	st := state.State{Revision: 1}
	silent := &observed.Fleet{Hosts: map[spec.Address]*observed.Host{"host.a": {}}}
	for name, before := range map[string]*observed.Fleet{"never looked at": nil, "silent": silent} {
		seen := observe.Merge(before, observe.Partial{Observed: at(1, 200), Brief: true})
		if since := withoutOutdatedHosts(seen, st); len(since.Hosts) > 0 {
			t.Errorf("a host that was %s would lose its pools by a brief look: %+v", name, since.Hosts["host.a"])
		}
	}
	seen := observe.Merge(at(0, 100), observe.Partial{Observed: at(1, 200), Brief: true})
	if since := withoutOutdatedHosts(seen, st); len(since.Hosts) > 0 {
		t.Errorf("pools of no spec would be recorded: %+v", since.Hosts["host.a"])
	}
	seen = observe.Merge(seen, observe.Partial{Observed: at(1, 300, state.PoolInventory{Path: "/srv/vms"})},
		observe.Partial{Observed: at(1, 400), Brief: true})
	if since := withoutOutdatedHosts(seen, st); len(since.Hosts) != 1 ||
		len(since.Hosts["host.a"].Inventory.Pools) != 1 {
		t.Errorf("what was looked at since is left out: %+v", since.Hosts)
	}
}
