package api

import (
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// Transfers is an optional interface of an Executor that knows how far its copies are.
type Transfers interface {
	// Transfer returns the latest report of the copy that an operation is making, or nil.
	Transfer(id string) *planner.Progress
}

// addTransfers gives operations the progress of their copies.
func (h *Handler) addTransfers(operations []wire.Pending) {
	transfers, ok := h.Executor.(Transfers)
	if !ok {
		return
	}
	for i := range operations {
		if p := transfers.Transfer(operations[i].ID); p != nil {
			event := convert.FromProgress(p)
			if t := event.Transfer(); t != nil {
				t.StalledSeconds, operations[i].Transfer = int64(p.Stalled.Seconds()), t
			}
		}
	}
}

// findStalls returns attention.Input.Stalls.
func (h *Handler) findStalls(st state.State) map[string]string {
	executor, ok := h.Executor.(interface {
		Transfers
		ParkedOperations
	})
	if !ok {
		return nil
	}
	stalls := map[string]string{}
	for op := range st.Open() {
		if op.Phase == state.Pending {
			continue
		}
		if p := executor.Transfer(op.ID); p != nil && p.Stalled > 0 {
			stalls[op.ID] = "the copy gets no nearer to its end"
		} else if cause := executor.ParkedCause(op.ID); p == nil && cause != nil {
			stalls[op.ID] = spec.WithoutLogins(cause.Error())
		}
	}
	return stalls
}

// ReplicaRounds is an optional interface of an Executor that makes the rounds of replicas.
type ReplicaRounds interface {
	// ReplicaRounds returns what is known of them, by the UUIDs of their guests.
	ReplicaRounds() map[string]planner.RoundStatus
}

func (h *Handler) replicaRounds() map[string]planner.RoundStatus {
	if rounds, ok := h.Executor.(ReplicaRounds); ok {
		return rounds.ReplicaRounds()
	}
	return nil
}
