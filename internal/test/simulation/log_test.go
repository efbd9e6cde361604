package simulation

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/operation"
)

// logHandler handles the controllers' logs. It counts the observed states of both ends of migrations, to measure
// coverage of the recovery tables. In verbose mode it also prints debug lines.
type logHandler struct {
	sim    *simulation
	member string
	attrs  []slog.Attr
}

// observation is the observed state of both ends of a migration. The operation's kind and whether the guest has landed
// select the recovery table.
type observation struct{ operation, landed, source, destination string }

// cell is one cell of the recovery tables.
type cell struct{ table, source, destination string }

// tables names the recovery tables as the documentation does.
var tables = []string{string(state.Live), "landed", string(state.Cold)}

// Enabled always returns true, because observations are logged at debug level.
func (h *logHandler) Enabled(context.Context, slog.Level) bool { return true }

// WithAttrs keeps the attributes, which identify the operation.
func (h *logHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &logHandler{sim: h.sim, member: h.member, attrs: append(h.attrs[:len(h.attrs):len(h.attrs)], attrs...)}
}

// WithGroup does nothing, because the controllers don't use groups.
func (h *logHandler) WithGroup(string) slog.Handler { return h }

// Handle processes one log line.
func (h *logHandler) Handle(_ context.Context, r slog.Record) error {
	values := map[string]string{}
	for _, a := range h.attrs {
		values[a.Key] = a.Value.String()
	}
	r.Attrs(func(a slog.Attr) bool {
		values[a.Key] = a.Value.String()
		return true
	})
	switch values["code"] {
	case operation.LogEndsObserved:
		h.sim.countObservation(observation{
			values["operation"], values["landed"], values["source"], values["destination"],
		})
	case operation.LogCopyLeft:
		h.sim.unrecorded.Store(values["path"], true)
	}
	if r.Level >= slog.LevelInfo {
		h.sim.log("  %s: %s %v", h.member, r.Message, values)
	} else if h.sim.verbose != nil {
		fmt.Fprintf(h.sim.verbose, "###   %s: %s %v\n", h.member, r.Message, values)
	}
	return nil
}

// countObservation counts one observation of a migration.
func (s *simulation) countObservation(o observation) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.observations[o]++
}

// cells returns how often each cell of the recovery table was met.
func (s *simulation) cells() map[cell]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	cells := map[cell]int{}
	for x, n := range s.observations {
		table := string(s.kinds[x.operation])
		if x.landed == "true" {
			table = "landed"
		}
		cells[cell{table, x.source, x.destination}] += n
	}
	return cells
}
