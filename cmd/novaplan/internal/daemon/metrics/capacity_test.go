package metrics

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

func TestWhenCapacityIsCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		counts := 0
		cache := capacityCache{count: func(state.State, *observed.Fleet, spec.Address) *plan.Capacity {
			counts++
			time.Sleep(time.Second)
			return &plan.Capacity{}
		}}
		var st state.State
		seen := &observed.Fleet{Hosts: map[spec.Address]*observed.Host{"host.a": {Reachable: true}}}
		scrape := func(when string, after time.Duration, want int) {
			t.Helper()
			time.Sleep(after)
			if got := cache.get(st, seen); counts != want || (got == nil) != (want == 0) {
				t.Fatalf("%s: %v after %d counts, want %d counts", when, got, counts, want)
			}
		}
		scrape("without a spec", 0, 0)
		st.Desired = &state.Desired{Spec: &spec.Spec{Hosts: []spec.Host{
			{Address: "host.a"}, {Address: "host.b"}, {Address: "host.c", Mode: spec.ModeFenced},
		}}}
		scrape("with a host not observed", 0, 0)
		seen.Hosts["host.b"] = &observed.Host{}
		scrape("with that host unreachable", 0, 1)
		scrape("without a change", 30*time.Second, 1)
		st.Index++
		scrape("with a new record", 0, 2)
		seen.Hosts["host.b"].Reachable = true
		scrape("too soon after a count", 9*time.Second, 2)
		scrape("with the host back", time.Second, 3)
		scrape("with an old count", maxCapacityAge, 4)
		if cache.get(st, &observed.Fleet{}) != nil {
			t.Error("a member that leads again exports the count of its earlier term")
		}
	})
}

func TestCapacitySeries(t *testing.T) {
	names := map[*prometheus.Desc]string{descRoom: "now", descRoomAfterLoss: "lost", descNotAbsorbed: "failing"}
	var got []string
	set := func(d *prometheus.Desc, v float64, labels ...string) {
		got = append(got, fmt.Sprint(names[d], labels, v))
	}
	collectCapacity(nil, set)
	collectCapacity(&plan.Capacity{
		Survival: plan.Survival{Failing: []string{"a", "b"}},
		Flavors: []plan.FlavorCapacity{
			{Flavor: "s", Now: 9, OneHostLost: 5}, {Flavor: "s", Zone: "north", Now: 4}, {Flavor: "s"},
		},
	}, set)
	want := []string{"failing[] 2", "now[s ] 9", "lost[s ] 5", "now[s north] 4", "lost[s north] 0"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
