package metrics

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/drift"
)

// startCounters sets the counters with labels to 0. Prometheus sees no increase in a series that begins at 1, so the
// first failure of each kind would be missing from every graph.
func (m *Registry) startCounters() {
	for _, action := range state.Actions() {
		for _, phase := range []state.Phase{state.Done, state.Failed, state.Cancelled, state.Revoked} {
			m.ended.WithLabelValues(string(action), string(phase))
		}
	}
	for _, kind := range drift.Kinds() {
		m.repaired.WithLabelValues(string(kind))
	}
}
