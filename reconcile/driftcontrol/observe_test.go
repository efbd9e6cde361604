package driftcontrol

import (
	"slices"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/observe"
	"github.com/novaplan/novaplan/spec"
)

// An observation is discarded if the host's connection settings changed after it began.
func TestObservationOfReplacedHost(t *testing.T) {
	const address = spec.Address("host.kvm1")
	was, is := &watchedHost{spec: &spec.Host{Address: address}, observing: true},
		&watchedHost{spec: &spec.Host{Address: address}, observing: true}
	c := &driftController{
		hosts: map[spec.Address]*watchedHost{address: is}, observing: 2,
		opts:           Options{Interval: time.Minute, Meter: noMeter{}},
		sharedListedAt: map[string]time.Time{"/srv/vms": time.Now(), "/srv/more": time.Now()},
		sharedBasis:    map[string]state.State{},
	}
	seen := func() observe.Partial {
		return observe.Partial{Observed: &observed.Fleet{
			Hosts: map[spec.Address]*observed.Host{address: {Reachable: true}}, Listed: []string{"/srv/vms"},
		}}
	}
	c.acceptObservation(observation{address: address, host: was, sharedPools: []string{"/srv/vms"}, part: seen()})
	if is.seen || !is.observing || len(c.unmerged) != 0 || c.observing != 1 {
		t.Errorf("it was taken for a look at the new one: %+v, %d fresh, %d under way",
			is, len(c.unmerged), c.observing)
	}
	if _, listed := c.sharedListedAt["/srv/vms"]; listed {
		t.Error("nobody lists the pool that it was to list")
	}
	c.acceptObservation(observation{address: address, host: is, sharedPools: []string{"/srv/more"}, part: seen()})
	if !is.seen || is.observing || len(c.unmerged) != 1 || c.observing != 0 {
		t.Errorf("it wasn't taken in: %+v, %d fresh, %d under way", is, len(c.unmerged), c.observing)
	}
	if _, listed := c.sharedListedAt["/srv/more"]; listed {
		t.Error("a pool that could not be listed counts as listed")
	}
}

// A plan holds back the guests of a pool that hangs, but not those of one that only refuses writes.
func TestPoolThatStopsHangingIsAChange(t *testing.T) {
	unusable := func(p observed.IdlePool) []observed.IdlePool {
		return findUnusablePools(&observed.Host{Idle: []observed.IdlePool{p}})
	}
	hung := unusable(observed.IdlePool{Path: "/srv/vms", Why: "it hangs", Hung: true})
	readOnly := unusable(observed.IdlePool{Path: "/srv/vms", Why: "it is read-only"})
	reworded := unusable(observed.IdlePool{Path: "/srv/vms", Why: "it is still read-only", Cure: "mount it again"})
	if slices.Equal(hung, readOnly) || !slices.Equal(readOnly, reworded) {
		t.Errorf("hung: %v, read-only: %v, reworded: %v", hung, readOnly, reworded)
	}
}
