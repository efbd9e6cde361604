package cloud

import (
	"cmp"
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
)

// attrMarkedError is set while an admin's reset holds a server in error. It is also the code of that fault.
const attrMarkedError = "marked_error"

// repairs are the actions that Nova allows on a server in error. Each ends it.
var repairs = []string{"stop", "reboot", "rebuild", "rescue"}

// isMarked reports whether the server is in error because of MarkError.
func (s *Server) isMarked() bool { return s.Fault != nil && s.Fault.Code == attrMarkedError }

// faultAllows reports whether the server's fault, if it has one, allows an action. A server whose rebuild has failed is
// as it was, and its next change ends the error.
func (s *Server) faultAllows(action string) bool {
	return s.Fault == nil || Task(s.Fault.Task) == TaskRebuild || s.isMarked() && slices.Contains(repairs, action)
}

// MarkError puts a server in error without touching its guest. Clients also do that to prepare a server for Nova's
// evacuation, which needs nothing here.
func (v *View) MarkError(ctx context.Context, s *Server) error {
	if v.HasLostHost(s) {
		return nil
	}
	return v.editServer(ctx, s.ID, func(s *Server) (state.Put, error) {
		p, err := v.PutOf(s)
		p.Action = "resetState"
		SetAttribute(&p, attrMarkedError, "true")
		return p, cmp.Or(err, checkIdle(s, p.Action))
	})
}

// ClearError ends the error of MarkError or of a failed rebuild, so that the server has the state of its guest again.
func (v *View) ClearError(ctx context.Context, id string) error {
	return v.editServer(ctx, id, func(s *Server) (state.Put, error) {
		p, err := v.PutOf(s)
		p.Action = "resetState"
		if err = cmp.Or(err, checkIdle(s, p.Action)); err != nil {
			return p, err
		}
		if !s.faultAllows(rebuild.Action) || s.Fault == nil && s.Status() != "ACTIVE" {
			return p, wrongState(s, p.Action, "vm_state", s.VMState())
		}
		if clearError(s, &p); p.Task != "" {
			p.Block.Instance.State = s.Power
		}
		return p, nil
	})
}

func clearError(s *Server, p *state.Put) {
	if SetAttribute(p, attrMarkedError, ""); s.Fault != nil && !s.isMarked() { // Only a new change drops a fault.
		p.Task, p.Was = string(TaskUpdate), s.Power
	}
}

// checkIdle refuses an action while the server has a task.
func checkIdle(s *Server, action string) error {
	if s.Task != "" {
		return wrongState(s, action, "task_state", string(s.Task))
	}
	return nil
}
