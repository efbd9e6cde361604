package api

import (
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/planner"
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
