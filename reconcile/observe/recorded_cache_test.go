package observe

import (
	"maps"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// TestDiskCacheFollowsTheRecord: an observation that began before a change must not leave its answers to later ones.
func TestDiskCacheFollowsTheRecord(t *testing.T) {
	withVolume := func(st state.State, file string) state.State {
		st.Volumes = st.Volumes.With(file, &state.Volume{Host: "host.a", Pool: state.Pool{Path: "/p"}, Path: file})
		st.Index++
		return st
	}
	before := withVolume(state.State{}, "/p/one")
	after := withVolume(before, "/p/two")
	var cache DiskCache
	slow, pool := cache.RecordedDisks(before), spec.Pool{Path: "/p"}
	for _, st := range []state.State{after, after, before, after} {
		disks := cache.RecordedDisks(st)
		if got := slow("host.a", pool); len(got) != 1 {
			t.Errorf("the earlier observation has %v", got)
		}
		for _, host := range []spec.Address{"host.a", "host.b"} {
			if got, want := disks(host, pool), RecordedDisks(st)(host, pool); !maps.Equal(got, want) {
				t.Errorf("%s at entry %d: %v, want %v", host, st.Index, got, want)
			}
		}
	}
}
