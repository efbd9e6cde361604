package metrics

import (
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// The metrics of `novaplan capacity`. Only the leader exports them.
var (
	descRoom = gauge("flavor_room",
		"How many more instances of a flavor fit; without a zone, in the whole fleet.", "flavor", "zone")
	descRoomAfterLoss = gauge("flavor_room_one_host_lost",
		"How many more instances of a flavor fit after the worst loss of one host.", "flavor", "zone")
	descNotAbsorbed = gauge("host_losses_not_absorbed",
		"Hosts for whose guests no places were found, should the host be lost.")
)

const (
	// restFactor is how many times its own duration must pass between one count and the next.
	restFactor = 10
	// maxCapacityAge bounds how long a change that the record doesn't show, such as a foreign guest, goes unnoticed.
	maxCapacityAge = time.Minute
)

// capacityCache keeps the last count, because one can take a second in a large fleet.
type capacityCache struct {
	count func(state.State, *observed.Fleet, spec.Address) *plan.Capacity

	mu        sync.Mutex // held while counting, so that concurrent scrapes share the result
	last      *plan.Capacity
	versions  attention.RecordVersions
	index     uint64
	reachable []bool // in the order of the spec's hosts
	ended     time.Time
	took      time.Duration
}

// get returns the capacity, or nil until every host has been observed: the others would count as having no room.
func (c *capacityCache) get(st state.State, seen *observed.Fleet) *plan.Capacity {
	if st.Desired == nil {
		return nil
	}
	hosts := st.Desired.Spec.Hosts
	reachable := make([]bool, len(hosts))
	for i := range hosts {
		if h := seen.Hosts[hosts[i].Address]; h != nil {
			reachable[i] = h.Reachable
		} else if st.ModeOf(&hosts[i]) != spec.ModeFenced { // A fenced host has no room, whatever it would answer.
			return nil
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	age, index := time.Since(c.ended), c.versions.Of(st)
	isCurrent := c.index == index && slices.Equal(c.reachable, reachable) && age < maxCapacityAge
	if c.last == nil || !isCurrent && age >= restFactor*c.took {
		begun := time.Now()
		c.last = c.count(st, seen, "")
		c.index, c.reachable, c.ended, c.took = index, reachable, time.Now(), time.Since(begun)
	}
	return c.last
}

func collectCapacity(c *plan.Capacity, set setter) {
	if c == nil {
		return
	}
	set(descNotAbsorbed, float64(len(c.Survival.Failing)))
	done := map[[2]string]bool{} // A repeated series would fail the whole scrape.
	for _, f := range c.Flavors {
		if labels := [2]string{f.Flavor, f.Zone}; !done[labels] {
			done[labels] = true
			set(descRoom, float64(f.Now), labels[:]...)
			set(descRoomAfterLoss, float64(f.OneHostLost), labels[:]...)
		}
	}
}
