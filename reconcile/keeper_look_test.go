package reconcile

import (
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/observe"
	"github.com/novaplan/novaplan/spec"
)

// A look that was begun when its host was opened in another way says nothing about the host as it is now.
func TestLookAtWhatAHostWas(t *testing.T) {
	const address = spec.Address("host.kvm1")
	was, is := &kept{spec: &spec.Host{Address: address}, looking: true},
		&kept{spec: &spec.Host{Address: address}, looking: true}
	k := &keeper{
		hosts: map[spec.Address]*kept{address: is}, looks: 2, how: Keeping{Interval: time.Minute, Meter: noMeter{}},
		files: map[string]time.Time{"/srv/vms": time.Now(), "/srv/more": time.Now()}, shared: map[string]state.State{},
	}
	seen := func() observe.Partial {
		return observe.Partial{Seen: &planner.Observed{
			Hosts: map[spec.Address]*planner.HostObservation{address: {Reachable: true}}, Listed: []string{"/srv/vms"},
		}}
	}
	k.took(looked{address: address, kept: was, asked: []string{"/srv/vms"}, part: seen()})
	if is.seen || !is.looking || len(k.fresh) != 0 || k.looks != 1 {
		t.Errorf("it was taken for a look at the new one: %+v, %d fresh, %d under way", is, len(k.fresh), k.looks)
	}
	if _, listed := k.files["/srv/vms"]; listed {
		t.Error("nobody lists the pool that it was to list")
	}
	k.took(looked{address: address, kept: is, asked: []string{"/srv/more"}, part: seen()})
	if !is.seen || is.looking || len(k.fresh) != 1 || k.looks != 0 {
		t.Errorf("it wasn't taken in: %+v, %d fresh, %d under way", is, len(k.fresh), k.looks)
	}
	if _, listed := k.files["/srv/more"]; listed {
		t.Error("a pool that could not be listed counts as listed")
	}
}
