package api

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/problem"
)

// requireServedLevel is requireLevel for state.LevelServed, which most commands of the API need.
func (h *Handler) requireServedLevel(ctx context.Context) error {
	return h.requireLevel(ctx, state.LevelServed)
}

// requireLevel returns an error if the record is below the given level. Proposing a command of a higher level would
// halt members that run older versions.
func (h *Handler) requireLevel(ctx context.Context, need uint32) error {
	if h.Record == nil {
		return h.readOnlyError()
	}
	level := h.Record.State().Level
	if level >= need {
		return nil
	}
	return h.nameOldMembers(ctx, &wire.Error{
		Code: CodeOldMember,
		Message: fmt.Sprintf("not every member supports this yet: the record is at level %d, this needs level %d",
			level, need),
	})
}

// nameOldMembers adds the names of the outdated members, and advice, to a CodeOldMember error. Other errors are
// returned unchanged.
func (h *Handler) nameOldMembers(ctx context.Context, err error) error {
	e := *problem.AsError(err)
	if e.Code != CodeOldMember || h.Members == nil {
		return err
	}
	list, failed := h.Members.Members(ctx)
	if failed != nil {
		return errors.Join(err, failed)
	}
	var old, unknown []string
	for i := range list {
		switch m := &list[i]; {
		case m.Level == 0:
			unknown = append(unknown, m.ID)
		case m.Level <= h.Record.State().Level:
			old = append(old, fmt.Sprintf("%s (novaplan %s, level %d)", m.ID, m.Version, m.Level))
		}
	}
	if len(old) > 0 {
		e.Detail = append(e.Detail,
			"Too old: "+strings.Join(old, ", ")+". Install the novaplan of the others there, and try again.")
	}
	if len(unknown) > 0 {
		e.Detail = append(e.Detail, "Not heard from: "+strings.Join(unknown, ", ")+
			". Their feature levels must be known first: start them, or remove them for good.")
	}
	if len(old)+len(unknown) == 0 {
		e.Detail = append(e.Detail, "All members support it by now: try again in a moment.")
	}
	return &e
}
