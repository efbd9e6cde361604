package state

import (
	"path"
	"strings"
	"testing"
)

// withDataDisks returns a guest with a root disk and data disks, each written as "path" or "path<first path".
func withDataDisks(uuid string, disks ...string) *Instance {
	in := &Instance{UUID: uuid, Disks: []Disk{{Role: "root", Path: "/p/a"}}}
	for _, text := range disks {
		now, first, _ := strings.Cut(text, "<")
		in.Disks = append(in.Disks, Disk{Role: DiskData, Path: now, FirstPath: first})
	}
	return in
}

func TestEachDiskIsRestoredIntoItsOwn(t *testing.T) {
	b := &Backup{UUID: "u", Disks: []BackupDisk{
		{Name: "root", Path: "/p/a"}, {Name: "data1", Path: "/p/b"}, {Name: "data2", Path: "/p/np-1", FirstPath: "/p/c"},
	}}
	for name, c := range map[string]struct {
		in         *Instance
		only, want string
	}{
		"unchanged":     {withDataDisks("u", "/p/b", "/p/np-1</p/c"), "", "root>a data1>b data2>np-1"},
		"exchanged":     {withDataDisks("u", "/p/np-3</p/c", "/p/np-2</p/b"), "", "root>a data1>np-2 data2>np-3"},
		"one taken out": {withDataDisks("u", "/p/np-3</p/c"), "", "no disk for data1: give it one; -disk root,data2 "},
		"that one":      {withDataDisks("u", "/p/np-3</p/c"), "data1", "no disk for data1"},
		"the others":    {withDataDisks("u", "/p/np-3</p/c"), "root, data2", "root>a data2>np-3"},
		"a new one":     {withDataDisks("u", "/p/b", "/p/d"), "", "-disk data2=data2 replaces /p/d"},
		"into that":     {withDataDisks("u", "/p/b", "/p/d"), "data2=data2", "data2>d"},
		"old renames":   {withDataDisks("u", "/p/np-2", "/p/np-3"), "", "root>a data1>np-2 data2>np-3"},
		"old and fewer": {withDataDisks("u", "/p/np-3"), "data1", "no disk for data1"},
		"another guest": {withDataDisks("v", "/p/x", "/p/y"), "", "root>a data1>x data2>y"},
		"with more":     {withDataDisks("v", "/p/x", "/p/y", "/p/z"), "", "-disk data1=data3 replaces /p/z"},
		"no source":     {withDataDisks("u"), "root,nonsense", `the backup has no disk "nonsense"`},
		"no target":     {withDataDisks("u"), "root=nonsense", `it has no disk "nonsense"`},
		"one target":    {withDataDisks("u", "/p/b"), "data1=data1,data2=data1", "gives data1 two meanings"},
	} {
		all, err := b.Replacements(c.in, c.only)
		var got []string
		for _, r := range all {
			got = append(got, r.From.Name+">"+path.Base(r.To.Path))
		}
		if err != nil && !strings.Contains(err.Error(), c.want) || err == nil && strings.Join(got, " ") != c.want {
			t.Errorf("%s: %q, %v; want %s", name, got, err, c.want)
		}
	}
}

func TestKeysOfVolumesAreNotSplit(t *testing.T) {
	got := ParseDiskChoices(`volume.a["x,\"=y"]=volume.b,root`)
	if len(got) != 2 || got[0] != (DiskChoice{`volume.a["x,\"=y"]`, "volume.b"}) || got[1].From != "root" {
		t.Errorf("%q", got)
	}
}

func TestUnrelatedVolumeIsReplacedOnlyOnRequest(t *testing.T) {
	in := withDataDisks("v")
	in.Disks = append(in.Disks,
		Disk{Role: DiskVolume, Path: "/p/l", Volume: Attached{Address: "volume.logs", UUID: "l"}})
	for _, name := range []string{"volume.data", "data1"} {
		b, choice := &Backup{UUID: "u", Disks: []BackupDisk{{Name: "root"}, {Name: name}}}, name+"=volume.logs"
		if _, err := b.Replacements(in, ""); err == nil || !strings.Contains(err.Error(), "-disk "+choice) {
			t.Errorf("%s: %v", name, err)
		}
		if all, err := b.Replacements(in, "root,"+choice); err != nil || len(all) != 2 {
			t.Errorf("%s: %v, %v", choice, all, err)
		}
	}
}
