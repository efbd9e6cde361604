package state

import "testing"

func TestDisksFindTheirBaseInTheParent(t *testing.T) {
	type disks = []BackupDisk
	root := func(path string) BackupDisk { return BackupDisk{Name: "root", Path: path} }
	data := func(path string) BackupDisk { return BackupDisk{Name: "data1", Path: path} }
	movedRoot := BackupDisk{Name: "root", Path: "/b", BasePath: "/a"}
	for name, c := range map[string]struct {
		was, now disks
		pinned   bool
		want     string // the path in the parent of the first disk's base
	}{
		"the same file":     {was: disks{root("/a")}, now: disks{root("/a")}, want: "/a"},
		"a move":            {was: disks{data("/d"), root("/a")}, now: disks{root("/b"), data("/e")}, want: "/a"},
		"a second move":     {was: disks{movedRoot}, now: disks{root("/c")}, want: "/b"},
		"a move back":       {was: disks{movedRoot}, now: disks{root("/a")}, want: "/b"},
		"swapped files":     {was: disks{root("/a"), data("/d")}, now: disks{root("/d"), data("/a")}, want: "/d"},
		"another size":      {was: disks{root("/a")}, now: disks{{Name: "root", Path: "/a", Bytes: 1}}},
		"a new disk":        {was: disks{root("/a")}, now: disks{data("/d")}},
		"a lost disk":       {was: disks{root("/a")}, now: disks{root("/b")}, pinned: true},
		"its file is taken": {was: disks{root("/a")}, now: disks{root("/b"), data("/a")}},
		"its base is taken": {was: disks{movedRoot}, now: disks{root("/b"), data("/a")}},
		"a renamed volume": {
			was:  disks{{Name: "volume.x", Path: "/a", Volume: "1"}},
			now:  disks{{Name: "volume.y", Path: "/b", Volume: "1"}},
			want: "/a",
		},
		"another volume": {
			was: disks{{Name: "volume.x", Path: "/a", Volume: "1"}},
			now: disks{{Name: "volume.x", Path: "/b", Volume: "2"}},
		},
	} {
		parent, b := &Backup{ID: "parent", Disks: c.was, Pinned: c.pinned}, &Backup{Disks: c.now}
		base, ok := b.BaseOf(0, parent)
		if base.Path != c.want || ok != (c.want != "") {
			t.Errorf("%s: the base is %q, want %q", name, base.Path, c.want)
		}
		if !ok {
			continue
		}
		b.AddTo(0, parent)
		for _, was := range parent.Disks {
			if b.Disks[0].Continues(was) != (was.Path == base.Path) {
				t.Errorf("%s: %+v is to continue only %+v, and is wrong about %+v", name, b.Disks[0], base, was)
			}
		}
	}
}
