package observe

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// TestRecordCacheFollowsTheRecord: an observation that began before a change must not leave its answers to later ones.
func TestRecordCacheFollowsTheRecord(t *testing.T) {
	withVolume := func(st state.State, file string) state.State {
		st.Volumes = st.Volumes.With(file, &state.Volume{Host: "host.a", Pool: state.Pool{Path: "/p"}, Path: file})
		st.Index++
		return st
	}
	before := withVolume(state.State{}, "/p/one")
	after := withVolume(before, "/p/two")
	var cache RecordCache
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

// TestRecordCacheEqualsTheWalk changes instances and migrations at random, and sometimes goes back to an older record.
func TestRecordCacheEqualsTheWalk(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	hosts := []spec.Address{"host.a", "host.b", "host.c"}
	pools := []spec.Pool{{Path: "/local"}, {Path: "/shared", Shared: true}}
	var cache RecordCache
	versions := []state.State{{}}
	for step := range 500 {
		st := versions[max(0, len(versions)-1-r.IntN(5)/4*3)]
		address, host, pool := fmt.Sprint("instance.i", r.IntN(6)), hosts[r.IntN(3)], pools[r.IntN(2)]
		switch r.IntN(5) {
		case 0:
			st.Instances = st.Instances.Without(address)
		case 1:
			st.Operations = st.Operations.With("1", &state.Operation{
				ID: "1", Action: state.Migrate, Instance: spec.Address(address), To: host, Phase: state.Running,
			})
		case 2:
			st.Operations = st.Operations.Without("1")
		default:
			st.Instances = st.Instances.With(address, &state.Instance{
				Address: spec.Address(address), Host: host, Pool: state.Pool{Path: pool.Path, Shared: pool.Shared},
				CPU: fmt.Sprint("cpu", r.IntN(4)), Disks: []state.Disk{{Path: fmt.Sprint(pool.Path, "/", step)}},
			})
		}
		st = st.Reindex()
		versions = append(versions, st)
		if got, want := cache.RecordedCPUs(st), RecordedCPUs(st); !slices.Equal(got, want) {
			t.Fatalf("step %d: %v, want %v", step, got, want)
		}
		disks := cache.RecordedDisks(st)
		for _, host := range hosts {
			for _, pool := range pools {
				if got, want := disks(host, pool), RecordedDisks(st)(host, pool); !maps.Equal(got, want) {
					t.Fatalf("step %d, %s on %s: %v, want %v", step, pool.Path, host, got, want)
				}
			}
		}
	}
}
