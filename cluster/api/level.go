package api

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
)

// tooOld is what the record says when not every member knows what was asked for.
type tooOld interface {
	error
	MemberTooOld() bool
}

// served refuses what the record's level doesn't have yet: to propose it would halt members of older versions.
func (h *Handler) served(ctx context.Context) error { return h.atLevel(ctx, state.LevelServed) }

// atLevel is served for any level.
func (h *Handler) atLevel(ctx context.Context, need uint32) error {
	if h.Record == nil {
		return h.readOnly()
	}
	level := h.Record.State().Level
	if level >= need {
		return nil
	}
	return h.whoIsOld(ctx, &wire.Error{
		Code: CodeOldMember,
		Message: fmt.Sprintf("not every member knows this yet: the record is at level %d, this needs level %d",
			level, need),
	})
}

// whoIsOld adds to an error of that kind which members are too old, and what to do. Others it leaves as they are.
func (h *Handler) whoIsOld(ctx context.Context, err error) error {
	e := *AsError(err)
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
			". What they know has to be known first: start them, or remove them for good.")
	}
	if len(old)+len(unknown) == 0 {
		e.Detail = append(e.Detail, "All members know it by now: try again in a moment.")
	}
	return &e
}
