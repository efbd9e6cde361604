package estimate

import (
	"fmt"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

func TestCargoFollowsWhatDisksHold(t *testing.T) {
	const gib = 1 << 30
	listed := map[spec.Address]*observed.Host{"host.a": {Written: map[string]int64{"/p/root": 2048}}}
	inspected := observed.Fleet{
		Hosts: listed, ResidentMiB: map[string]int64{"u": 1024 + qemuMiB},
		Verdicts: map[string]*observed.Verdict{"u": {Allocated: map[string][]int64{"/p/root": {3 * gib, 20 * gib}}}},
	}
	preallocated := observed.Fleet{Verdicts: map[string]*observed.Verdict{
		"u": {Allocated: map[string][]int64{"/p/root": {gib}}, Preallocated: []string{"/p/root"}},
	}}
	for name, c := range map[string]struct {
		action  state.Action
		kind    state.Kind
		seen    observed.Fleet
		adopted bool
		gib     int64
	}{
		"unmeasured": {state.Migrate, state.Cold, observed.Fleet{}, false, 4096},
		"listed":     {state.Migrate, state.Live, observed.Fleet{Hosts: listed}, false, 2 + 6},
		"inspected":  {state.Migrate, state.Live, inspected, false, 3 + 1},
		"merged":     {state.Migrate, state.Live, inspected, true, 23 + 1},
		"zeros sent": {state.Migrate, state.Live, preallocated, true, 4096 + 6},
		"zeros kept": {state.Migrate, state.Cold, preallocated, true, 1},
		"evacuated":  {state.Migrate, state.Evacuate, inspected, false, 0},
		"shelved":    {state.Shelve, "", inspected, false, 23},
		"backed up":  {state.SnapshotOrBackup, state.MakeBackup, observed.Fleet{Hosts: listed}, false, 2},
		"stopped":    {state.Stop, "", inspected, false, 0},
	} {
		in := &state.Instance{
			UUID: "u", Host: "host.a", Pool: state.Pool{Path: "/p"}, Size: state.Size{MemoryMiB: 10 << 10},
			Disks: []state.Disk{{Role: "root", Path: "/p/root", Bytes: 4096 * gib}},
		}
		if c.adopted {
			in.Found = &state.Found{}
		}
		got := meter{seen: &c.seen}.guestCargo(&state.Operation{Action: c.action, Kind: c.kind}, in)
		if got.bytes() != c.gib*gib {
			t.Errorf("%s: %d bytes, want %d GiB", name, got.bytes(), c.gib)
		}
	}
}

func TestMovesShareTheirHostsLink(t *testing.T) {
	for _, c := range []struct{ moves, bandwidth, seconds int }{
		{1, 0, 1003}, {4, 0, 4000}, {1, 11, 10003}, {4, 11, 20006}, {1, 1100, 103},
	} {
		settings := spec.Migration{BandwidthMiBps: c.bandwidth}
		table := newTimetable(&state.Desired{Spec: &spec.Spec{Migration: settings}}, c.moves)
		for i := range c.moves {
			op := state.Operation{ID: fmt.Sprint(i), Action: state.Migrate, Kind: state.Live, From: "host.a", To: "host.b"}
			table.add(&op, cargo{memory: 1000 * bytesPerSecond})
		}
		if got := int(table.seconds()); got != c.seconds {
			t.Errorf("%+v: got %d s", c, got)
		}
	}
}

func TestColdMoveSendsItsDataOnceAndHashesIt(t *testing.T) {
	table := newTimetable(&state.Desired{Spec: &spec.Spec{Migration: spec.Migration{BandwidthMiBps: 2}}}, 1)
	table.add(&state.Operation{Action: state.Migrate, Kind: state.Cold}, cargo{disks: 1000 * mib})
	if got := int(table.seconds()); got != 500+4+secondsPerMove {
		t.Errorf("got %d s", got)
	}
}

func TestTranslatedCodeIsNoCargo(t *testing.T) {
	m := meter{seen: &observed.Fleet{ResidentMiB: map[string]int64{"u": 300}}}
	for virtType, want := range map[string]int64{"kvm": 100, "qemu": 60} {
		in := &state.Instance{UUID: "u", VirtType: virtType, Size: state.Size{MemoryMiB: 100}}
		if got := m.guestCargo(&state.Operation{Action: state.Migrate, Kind: state.Live}, in); got.memory != want*mib {
			t.Errorf("%s: %d bytes, want %d MiB", virtType, got.memory, want)
		}
	}
}
