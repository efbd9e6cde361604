package apply

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
)

// editAndApply shows opts.Edits, and applies the targets of the folder as it is with them.
func editAndApply(ctx context.Context, c *cli.Context, dir string, opts *Options, command string) error {
	for _, line := range opts.Edits.Lines {
		c.Notef("%s", line)
	}
	if len(opts.Edits.Lines) > 0 {
		c.Notef("With that edit, this is the plan:\n")
	}
	opts.Asks, opts.Overlay, opts.editOnly = nil, opts.Edits.Overlay, true
	return Folder(ctx, c, dir, opts, command)
}

// writeEdits edits the folder, once the user has agreed. It precedes the request, because the next apply would take
// back an applied spec that the folder lacks.
func (a *applier) writeEdits(ctx context.Context) error {
	edits := a.opts.Edits
	if !a.opts.hasEdits() || edits.IsWritten() {
		return nil
	}
	if err := edits.Write(ctx); err != nil {
		return err
	}
	a.c.Notef("Wrote %s.", strings.Join(edits.Names(), " and "))
	return nil
}

// undoEdits takes the edits back unless the controller may have put them in force.
func (a *applier) undoEdits() {
	edits := a.opts.Edits
	if !edits.IsWritten() || a.approved {
		return
	}
	names := strings.Join(edits.Names(), " and ")
	if a.unanswered {
		a.c.Notef("The edit of %s stays, because it may be applied. `novaplan plan` shows whether it is.", names)
	} else if err := edits.Undo(); err != nil {
		a.c.Warnf("%v", err)
	} else {
		a.c.Notef("The edit of %s is taken back.", names)
	}
}

// isRefusal reports whether an error is an answer after which the record is certainly unchanged.
func isRefusal(err error) bool {
	e, ok := errors.AsType[*wire.Error](err)
	return ok && slices.Contains([]string{
		wire.CodeInvalid, wire.CodeNotFound, wire.CodeReadOnly, wire.CodeBusy, wire.CodeRefused, wire.CodeOverQuota,
		wire.CodeStale, wire.CodeConflict, wire.CodeNoKey, wire.CodeOldMember, wire.CodeUnauthorized,
		wire.CodeForbidden, wire.CodeTooMany, wire.CodeTooLarge, wire.CodeTooSlow, wire.CodeOverloaded,
	}, e.Code)
}
