package discover

import (
	"fmt"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/observe/portability"
	"github.com/novaplan/novaplan/spec"
)

func TestDeclaredPoolsAreNoObstacle(t *testing.T) {
	declared := []spec.Pool{
		{Address: "pool.ceph", Type: spec.PoolRBD, Path: "rbd:vms", Ceph: &spec.Ceph{Monitors: []string{"ours"}}},
		{Address: "pool.lvm", Type: spec.PoolLogical, Path: "/dev/vg0"},
	}
	for _, c := range []struct {
		path, monitor string
		outside       bool
	}{
		{"rbd:vms/a", "ours:6789", false}, {"rbd:vms/a", "theirs:6789", true},
		{"/dev/vg0/a", "", false}, {"/dev/vg1/a", "", true},
	} {
		g := &Guest{}
		g.Found.Disks = []hypervisor.FoundDisk{{Path: c.path, Format: "raw", Block: true}}
		if c.monitor != "" {
			g.Found.Disks[0].Ceph = &hypervisor.CephLogin{Monitors: []string{c.monitor}}
		}
		f := &Fleet{Hosts: []*Host{{Guests: []*Guest{g}}}}
		f.judgeMoves(t.Context(), []*portability.Destination{{}}, declared)
		if said := fmt.Sprint(g.Found.Obstacles); strings.Contains(said, "declare its") != c.outside {
			t.Errorf("%s at %q: %s", c.path, c.monitor, said)
		}
	}
}

func TestCindersFileInADeclaredPoolIsNoTie(t *testing.T) {
	const share = "/var/lib/nova/mnt/0123456789abcdef0123456789abcdef"
	for _, c := range []struct {
		pool spec.Pool
		tied bool
	}{
		{spec.Pool{Path: share, Shared: true}, false}, {spec.Pool{Path: share + "/", Shared: true}, false},
		{spec.Pool{Path: share}, true}, {spec.Pool{Path: "/var/lib/nova/mnt", Shared: true}, true},
	} {
		g := &Guest{}
		g.Found.Disks = []hypervisor.FoundDisk{{Path: share + "/volume-9d0e8c55-0000-4000-8000-000000000001"}}
		f := &Fleet{Hosts: []*Host{{Guests: []*Guest{g}}}}
		f.judgeMoves(t.Context(), []*portability.Destination{{}}, []spec.Pool{c.pool})
		if tied := portability.ToRecord(g.Found.Obstacles); (state.Obstacles(tied).To(state.CanMove) != nil) != c.tied {
			t.Errorf("with %s, shared = %v: %v", c.pool.Path, c.pool.Shared, tied)
		}
	}
}
