package cloud

import (
	"cmp"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/lazy"
)

// Action is one request about a server, with its outcome: Nova's instance action.
type Action struct {
	Name       string // "create", "stop", ...
	Request    string
	User       string // as Server.User, or "" if it is unknown
	Begun      time.Time
	Error      string
	Operations []*state.Operation // in order
}

// actionNames are Nova's names for the operations that it calls otherwise.
var actionNames = map[state.Action]string{
	state.Terminate: "delete", state.Confirm: "confirmResize", state.Revert: "revertResize",
	state.SnapshotOrBackup: "createImage", state.Attach: "attach_volume", state.Detach: "detach_volume",
}

var migrationNames = map[state.Kind]string{
	state.Live: "live-migration", state.Evacuate: "evacuate", state.RebuildElsewhere: "evacuate",
	state.RestoreElsewhere: "evacuate", state.Unshelve: "unshelve",
}

// tokenInHistory finds the token in the name that the history has for a caller.
var tokenInHistory = lazy.Regexp(`\((np_[0-9a-f]+)\)$`)

// ActionsOn returns the actions of clients, commands and drains on a server, the newest first. The record keeps
// operations for a day, and requests for as long as the history reaches.
func (v *View) ActionsOn(s *Server) (all []*Action) {
	byRequest := map[string]*Action{}
	note := func(request, name string, at time.Time) *Action {
		if byRequest[request] == nil {
			byRequest[request] = &Action{Name: name, Request: request, Begun: at}
			all = append(all, byRequest[request])
		}
		return byRequest[request]
	}
	for _, e := range v.State.History.All() {
		if e.Address == s.Address && e.Kind == state.EventWant {
			note(e.Request, e.Message, e.At)
		} else if a := byRequest[e.Request]; a != nil && e.Address == s.Address && e.Kind == state.EventFault {
			a.Error = e.Message
		}
	}
	var ops []*state.Operation
	for _, op := range v.OperationsOn(s.Address) {
		ops = append(ops, op)
	}
	slices.SortFunc(ops, func(a, b *state.Operation) int { return state.CompareIDs(a.ID, b.ID) })
	for _, op := range ops {
		name := cmp.Or(migrationNames[op.Kind], actionNames[op.Action], string(op.Action))
		if op.Reverts {
			name = actionNames[state.Revert]
		}
		a := note(cmp.Or(op.Request, op.ID), name, op.Approved)
		a.Operations = append(a.Operations, op)
		if op.Phase == state.Failed {
			a.Error = cmp.Or(a.Error, op.Error)
		}
	}
	for _, e := range v.State.History.All() {
		a := byRequest[e.Request]
		if a != nil && a.User == "" && (e.Owner() == "" || e.Owner() == s.Address.Tenant()) {
			if found := tokenInHistory().FindStringSubmatch(e.By); found != nil {
				a.User = found[1]
			}
		}
	}
	for _, a := range all {
		a.Error = v.Redact(v.Caller, a.Error)
	}
	slices.SortStableFunc(all, func(a, b *Action) int { return b.Begun.Compare(a.Begun) })
	return all
}
