package watcher

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/connect"
)

// recordPollInterval is how often watch looks whether the files of its record are still there.
const recordPollInterval = time.Second

// checkRecordFiles notices what befell the files of the record while it is open: git clean -x, rsync --delete, a folder
// that is renamed or replaced. Removed ones are written anew at once, because other commands would take the fleet for
// empty.
func (w *watcher) checkRecordFiles(ctx context.Context) {
	if w.session == nil || w.session.Local == nil {
		return
	}
	node, ok := w.session.Local.Record.(*cluster.Node)
	if !ok {
		return
	}
	is, dir := node.Whereabouts(), w.location.RecordDir()
	said := is == w.recordFiles
	w.recordFiles = is
	switch {
	case is.InPlace():
		if !said {
			w.c.Notef("The record is in %s again.", dir)
			w.catchUp(ctx)
		}
	case is.Removed && !is.Replaced && w.dirExists():
		w.c.Notef("The record in %s is gone: somebody removed it, as git clean -x and rsync --delete do. "+
			"It is written there again.", dir)
		w.restoreRecord(ctx)
	case !said:
		w.handleError(w.missingRecordError())
	}
}

// catchUp takes in what was saved while the record was away.
func (w *watcher) catchUp(ctx context.Context) {
	if !w.folder.CanRetry() {
		w.replan(ctx, recheck)
		return
	}
	s, err := w.folder.Read(ctx)
	w.handleSpec(ctx, s, err)
}

// dirExists reports whether the watched folder is.
func (w *watcher) dirExists() bool {
	info, err := os.Stat(w.dir)
	return err == nil && info.IsDir()
}

// missingRecordError is why nothing that is saved can be applied: the record isn't where other commands look for it.
// nil: it is.
func (w *watcher) missingRecordError() error {
	e := &wire.Error{Code: api.CodeInvalid}
	switch dir := w.location.RecordDir(); {
	case w.recordFiles.InPlace():
		return nil
	case w.recordFiles.Replaced:
		e.Message = fmt.Sprintf("the record in %s is gone: another one has taken its place", dir)
		e.Detail = []string{
			"Nothing that is saved is applied until novaplan watch is started again: " +
				"it goes on with the record that is there then.",
		}
		if w.recordFiles.Elsewhere != "" {
			e.Detail = append(e.Detail, "The one of before is in "+w.recordFiles.Elsewhere+".")
		}
	case w.recordFiles.Elsewhere != "":
		e.Message = fmt.Sprintf("the record in %s is gone: it was moved and is in %s now", dir, w.recordFiles.Elsewhere)
		e.Detail = []string{
			"Nothing that is saved here is applied until it is back. It goes on being kept where it is.",
			"To go on there, end this and start novaplan watch in the folder above it.",
		}
	default:
		e.Message = fmt.Sprintf("the record in %s is gone, with the folder", dir)
		e.Detail = []string{
			"It is written there again when the folder is back. Don't end novaplan watch before: " +
				"nobody else has what was in it.",
		}
	}
	return e
}

// restoreRecord writes the record anew and opens it again.
func (w *watcher) restoreRecord(ctx context.Context) {
	if renew := w.session.Local.Backend.RestoreFiles; renew != nil {
		if err := renew(); err != nil {
			w.handleError(err)
			return
		}
	}
	if w.active != nil {
		w.active.detach()
		w.active = nil
	}
	w.pending, w.pendingID = nil, ""
	w.closeSession()
	w.recordFiles = cluster.Whereabouts{}
	good := w.folder.Tracker.LastGood
	if good == nil {
		return // the next save opens it
	}
	if err := w.ensureSession(ctx, good); err != nil {
		w.handleError(err)
		return
	}
	w.replan(ctx, recheck)
}

// rewriteIfRemoved makes sure that a record which was open before isn't begun anew, as that of an empty fleet, where it
// was removed.
func (w *watcher) rewriteIfRemoved(p connect.Location) error {
	if w.lastRecord == nil || p.Server != nil || w.lastRecordDir != p.RecordDir() || cluster.Whole(w.lastRecordDir) {
		return nil
	}
	if !w.dirExists() {
		return fmt.Errorf("the record in %s is gone, with the folder; it is written there again when that is back",
			w.lastRecordDir)
	}
	return cluster.Rewrite(w.lastRecordDir, w.lastRecord.State())
}
