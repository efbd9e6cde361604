package watcher

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
)

// recordPollInterval is the time between checks that the record's files still exist.
const recordPollInterval = time.Second

// checkRecordFiles detects that the open record's files were removed or moved, as by git clean -x, rsync --delete or a
// rename. It rewrites removed files at once, because other commands would see an empty fleet.
func (w *watcher) checkRecordFiles(ctx context.Context) {
	if w.session == nil || w.session.Local == nil {
		return
	}
	node, ok := w.session.Local.Record.(*cluster.Node)
	if !ok {
		return
	}
	files, dir := node.FileStatus(), w.location.RecordDir()
	reported := files == w.recordFiles
	w.recordFiles = files
	switch {
	case files.IsUnchanged():
		if !reported {
			w.c.Notef("The record is in %s again.", dir)
			w.catchUp(ctx)
		}
	case files.Removed && !files.Replaced && w.dirExists():
		w.c.Notef("The record in %s is gone: somebody removed it, as git clean -x and rsync --delete do. "+
			"It is written there again.", dir)
		w.restoreRecord(ctx)
	case !reported:
		w.handleError(w.missingRecordError())
	}
}

// catchUp handles saves that happened while the record was missing.
func (w *watcher) catchUp(ctx context.Context) {
	if !w.folder.CanRetry() {
		w.replan(ctx, recheck)
		return
	}
	s, err := w.folder.Read(ctx)
	w.handleSpec(ctx, s, err)
}

// dirExists reports whether the watched folder exists.
func (w *watcher) dirExists() bool {
	info, err := os.Stat(w.dir)
	return err == nil && info.IsDir()
}

// missingRecordError returns an error if the record is not where other commands expect it. No save may be applied then.
func (w *watcher) missingRecordError() error {
	e := &wire.Error{Code: wire.CodeInvalid}
	switch dir := w.location.RecordDir(); {
	case w.recordFiles.IsUnchanged():
		return nil
	case w.recordFiles.Replaced:
		e.Message = fmt.Sprintf("the record in %s is gone: another one has taken its place", dir)
		e.Detail = []string{
			"Nothing that is saved is applied until novaplan watch is started again: " +
				"it then uses the record in this folder.",
		}
		if w.recordFiles.RenamedTo != "" {
			e.Detail = append(e.Detail, "The previous record is in "+w.recordFiles.RenamedTo+".")
		}
	case w.recordFiles.RenamedTo != "":
		e.Message = fmt.Sprintf("the record in %s is gone: it was moved and is in %s now", dir, w.recordFiles.RenamedTo)
		e.Detail = []string{
			"Edits here are not applied until the record is moved back. It is still written at its new location.",
			"To continue there, stop this command and start novaplan watch in the folder above it.",
		}
	default:
		e.Message = fmt.Sprintf("the record in %s is gone, with the folder", dir)
		e.Detail = []string{
			"It is written there again when the folder is back. Don't end novaplan watch before: " +
				"it holds the only copy of the record.",
		}
	}
	return e
}

// restoreRecord rewrites the record's files and reopens it.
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
	w.recordFiles = cluster.FileStatus{}
	good := w.folder.Tracker.LastGood
	if good == nil {
		return // The next save opens it.
	}
	if err := w.ensureSession(ctx, good); err != nil {
		w.handleError(err)
		return
	}
	w.replan(ctx, recheck)
}

// rewriteIfRemoved writes the last open record back if its files are gone, so that opening it does not create an empty
// one.
func (w *watcher) rewriteIfRemoved(loc connect.Location) error {
	if w.lastRecord == nil || loc.Server != nil || w.lastRecordDir != loc.RecordDir() ||
		cluster.IsIntact(w.lastRecordDir) {
		return nil
	}
	if !w.dirExists() {
		return fmt.Errorf("the record in %s is gone, with the folder; it is written there again when that is back",
			w.lastRecordDir)
	}
	return cluster.Rewrite(w.lastRecordDir, w.lastRecord.State())
}
