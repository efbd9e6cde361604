package portability_test

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/observe/portability"
)

// refused lists the operations that a verdict refuses.
func refused(obstacles state.Obstacles) string {
	var names []string
	for _, way := range []struct {
		name    string
		action  state.Action
		kind    state.Kind
		running bool
	}{
		{"live", state.Migrate, state.Live, true}, {"cold", state.Migrate, state.Cold, false},
		{"mirror", state.MoveDisks, "", true}, {"pool", state.MoveDisks, "", false},
		{"shelve", state.Shelve, "", false}, {"backup", state.SnapshotOrBackup, state.MakeBackup, true},
	} {
		if obstacles.To(state.AbilitiesFor(way.action, way.kind, way.running)...) != nil {
			names = append(names, way.name)
		}
	}
	return strings.Join(names, " ")
}

func TestWhatACopyWouldLose(t *testing.T) {
	type disk = hypervisor.FoundDisk
	base := []string{"/base"}
	for name, c := range map[string]struct {
		disk                    disk
		adopted, shared, volume bool
		want, wantOfVolume      string
	}{
		"an overlay":                 {disk: disk{Backing: base}, adopted: true},
		"snapshots":                  {disk: disk{Snapshots: 1}, adopted: true, want: "live mirror"},
		"snapshots, shared":          {disk: disk{Snapshots: 1}, adopted: true, shared: true, want: "mirror"},
		"snapshots in a shared base": {disk: disk{Snapshots: 1, ReadOnly: true}, adopted: true},
		"snapshots over an image":    {disk: disk{Snapshots: 1, Backing: base}, want: "live mirror pool shelve"},
		"snapshots in a volume": {
			disk: disk{Snapshots: 1}, volume: true, want: "live", wantOfVolume: "live mirror shelve",
		},
		"snapshots over a base": {
			disk: disk{Snapshots: 1, Backing: base}, adopted: true, want: "live cold mirror pool shelve",
		},
		"a data file":         {disk: disk{DataFile: "/d"}, adopted: true, want: "live cold mirror pool shelve"},
		"a data file, shared": {disk: disk{DataFile: "/d"}, adopted: true, shared: true, want: "mirror pool"},
		"a hidden chain":      {disk: disk{ChainDiffers: true}, want: "live cold mirror pool shelve backup"},
	} {
		c.disk.Path = "/disk"
		g := portability.Guest{Adopted: c.adopted, IsShared: func(string) bool { return c.shared }}
		g.Found.Disks = []disk{c.disk}
		if c.volume {
			g.Volumes = []string{c.disk.Path}
		}
		if v := g.Verdict(); refused(v.Obstacles) != c.want || refused(v.Volumes["/disk"]) != c.wantOfVolume {
			t.Errorf("%s: refuses %q, and %q of the volume", name, refused(v.Obstacles), refused(v.Volumes["/disk"]))
		}
	}
}
