package api

import (
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/attention"
	"github.com/novaplan/novaplan/planner"
)

// AttentionInput returns what this controller knows of things that need attention. It contacts no host.
func (h *Handler) AttentionInput(st state.State, seen *planner.Observed) attention.Input {
	in := attention.Input{State: st, Seen: seen, Now: time.Now()}
	if h.DriftStatus != nil {
		if s, ok := h.DriftStatus(); ok {
			in.Drift = &s
		}
	}
	if h.Folder != nil {
		in.Folder = h.Folder()
	}
	if h.Servers != nil {
		in.Members, in.Outlook = h.Servers()
	}
	return in
}
