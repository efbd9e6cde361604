package metrics

import (
	"maps"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/novaplan/novaplan/cluster/state"
)

func TestEveryStageOfARollHasASeries(t *testing.T) {
	hosts := []state.RollHost{{Stage: state.RollEmpty}, {Stage: state.RollWaiting}, {Stage: state.RollWaiting}}
	for roll, want := range map[*state.Roll]map[string]float64{
		nil:            {"waiting": 0, "draining": 0, "empty": 0, "back": 0, "done": 0, "skipped": 0},
		{Hosts: hosts}: {"waiting": 2, "draining": 0, "empty": 1, "back": 0, "done": 0, "skipped": 0},
	} {
		got := map[string]float64{}
		collectRoll(roll, func(_ *prometheus.Desc, v float64, labels ...string) { got[labels[0]] = v })
		if !maps.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}
