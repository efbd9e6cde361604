package state_test

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
)

func TestOtherDisks(t *testing.T) {
	const root, config, volume = "/p/np-u-root-0.qcow2", "/p/np-u-config-0.img", "/p/np-v-volume.qcow2"
	const oldRoot = "/p/np-u-root-g2-abcdefgh23.qcow2"
	for _, c := range []struct {
		name, defined, live, backing string
		adopted                      bool
		want                         string // pairs of recorded and used files
	}{
		{name: "as recorded", defined: root + " " + config + " " + volume},
		{name: "detached volume, ejected config drive", defined: root, live: root},
		{name: "a late definition of ours", defined: oldRoot + " /p/np-w-volume.qcow2", live: root + " " + volume},
		{name: "an inserted ISO file", defined: root + " /iso/x.iso " + volume},
		{name: "a disk that only the running guest has", defined: root + " " + volume, live: root + " /x " + volume},
		{name: "overlays by name", defined: "/p/np-v-volume.a /p/np-u-root-0.a",
			want: root + ">/p/np-u-root-0.a " + volume + ">/p/np-v-volume.a"},
		{name: "overlays by position", defined: "/a /b", want: root + ">/a " + volume + ">/b"},
		{name: "a copy of the same name", defined: "/q/np-u-root-0.qcow2 " + volume,
			want: root + ">/q/np-u-root-0.qcow2"},
		{name: "only the running guest", defined: root + " " + volume, live: "/a " + volume, want: root + ">/a"},
		{name: "only the definition", defined: "/a " + volume, live: root + " " + volume, want: root + ">/a"},
		{name: "runs on a former disk", defined: root, live: oldRoot + " " + volume, want: root + ">" + oldRoot},
		{name: "an overlay named like a disk", defined: "/p/np-u-root-1.qcow2 " + volume, backing: root,
			want: root + ">/p/np-u-root-1.qcow2"},
		{name: "runs on an overlay named like a volume", defined: root + " " + volume, backing: volume,
			live: root + " /p/np-w-volume.qcow2", want: volume + ">/p/np-w-volume.qcow2"},
		{name: "an overlay named like a medium", defined: root + " /x.iso", backing: volume, want: volume + ">"},
		{name: "a dated copy", defined: root + " /p/np-v-volume-20261227.qcow2",
			want: volume + ">/p/np-v-volume-20261227.qcow2"},
		{name: "a further disk", defined: root + " " + volume + " /x", want: ">/x"},
		{name: "root disk on the network", defined: config + " " + volume, want: root + ">"},
		{name: "adopted: own overlay", adopted: true, defined: "/a " + volume, live: "/a " + volume},
		{name: "adopted: own overlay, volume detached", adopted: true, defined: "/a"},
		{name: "adopted: volume's overlay", adopted: true, defined: root + " /b", want: volume + ">/b"},
		{name: "adopted: stands on its volume", adopted: true, defined: root, backing: volume, want: volume + ">"},
		{name: "adopted: runs on another", adopted: true, defined: root + " " + volume, live: "/a " + volume,
			want: root + ">/a"},
	} {
		in := &state.Instance{UUID: "u", Disks: []state.Disk{
			{Role: "root", Path: root}, {Role: "config", Path: config},
			{Role: state.DiskVolume, Path: volume, Volume: state.Attached{Address: "volume.v", UUID: "v", Slot: 3}},
		}}
		if c.adopted {
			in.Found = &state.Found{}
		}
		var got []string
		for _, o := range new(state.State).OtherDisks(in, state.DisksInUse{
			Defined: strings.Fields(c.defined), Live: strings.Fields(c.live), Backing: strings.Fields(c.backing),
		}) {
			got = append(got, o.Recorded+">"+o.Used)
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
