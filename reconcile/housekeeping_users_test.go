package reconcile

import (
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// TestTrashThatAGuestHas: a restored record may list as trash a disk that is in use again.
func TestTrashThatAGuestHas(t *testing.T) {
	deleted := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	seen := &planner.Observed{Hosts: map[spec.Address]*planner.HostObservation{
		"host.b": {LastSeen: deleted.Add(time.Hour),
			Domains: []planner.Domain{{Name: "db", Disks: []string{"/p/root", "/p/data"}}}},
	}}
	for name, c := range map[string]struct {
		asked spec.Address
		trash state.Trash
		used  bool
	}{
		"through a shared pool": {"host.a", state.Trash{Pool: state.Pool{Shared: true}, At: deleted}, true},
		"in a pool of its own":  {"host.a", state.Trash{At: deleted}, false},
		"where is asked anyway": {"host.b", state.Trash{Pool: state.Pool{Shared: true}, At: deleted}, false},
		"seen before the deletion": {"host.a",
			state.Trash{Pool: state.Pool{Shared: true}, At: deleted.Add(2 * time.Hour)}, false},
	} {
		c.trash.Disks = []state.Disk{{Path: "/p/data"}}
		if user := diskUsersOf(seen).findOnOtherHost(c.asked, &c.trash); (user != nil) != c.used {
			t.Errorf("%s: %+v, want one: %t", name, user, c.used)
		}
	}
}
