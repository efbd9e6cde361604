package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api"
	"github.com/novaplan/novaplan/cluster/api/wire"
)

// recordLook is how often watch looks whether the files of its record are still there.
const recordLook = time.Second

// look notices what befell the files of the record while it is open: git clean -x, rsync --delete, a folder that is
// renamed or replaced. Removed ones are written anew at once, because other commands would take the fleet for empty.
func (w *watching) look(ctx context.Context) {
	if w.session == nil || w.session.local == nil {
		return
	}
	node, ok := w.session.local.record.(*cluster.Node)
	if !ok {
		return
	}
	is, dir := node.Whereabouts(), w.place.record()
	said := is == w.is
	w.is = is
	switch {
	case is.InPlace():
		if !said {
			w.c.note("The record is in %s again.", dir)
			w.missed(ctx)
		}
	case is.Removed && !is.Replaced && w.there():
		w.c.note("The record in %s is gone: somebody removed it, as git clean -x and rsync --delete do. "+
			"It is written there again.", dir)
		w.restore(ctx)
	case !said:
		w.trouble(w.astray())
	}
}

// missed takes in what was saved while the record was away.
func (w *watching) missed(ctx context.Context) {
	if !w.folder.retriable() {
		w.plan(ctx, recheck)
		return
	}
	s, err := w.folder.read(ctx)
	w.take(ctx, s, err)
}

// there reports whether the watched folder is.
func (w *watching) there() bool {
	info, err := os.Stat(w.dir)
	return err == nil && info.IsDir()
}

// astray is why nothing that is saved can be applied: the record isn't where other commands look for it. nil: it is.
func (w *watching) astray() error {
	e := &wire.Error{Code: api.CodeInvalid}
	switch dir := w.place.record(); {
	case w.is.InPlace():
		return nil
	case w.is.Replaced:
		e.Message = fmt.Sprintf("the record in %s is gone: another one has taken its place", dir)
		e.Detail = []string{
			"Nothing that is saved is applied until novaplan watch is started again: " +
				"it goes on with the record that is there then.",
		}
		if w.is.Elsewhere != "" {
			e.Detail = append(e.Detail, "The one of before is in "+w.is.Elsewhere+".")
		}
	case w.is.Elsewhere != "":
		e.Message = fmt.Sprintf("the record in %s is gone: it was moved and is in %s now", dir, w.is.Elsewhere)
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

// restore writes the record anew and opens it again.
func (w *watching) restore(ctx context.Context) {
	if renew := w.session.local.world.renew; renew != nil {
		if err := renew(); err != nil {
			w.trouble(err)
			return
		}
	}
	if w.work != nil {
		w.work.leave()
		w.work = nil
	}
	w.waiting, w.id = nil, ""
	w.hangUp()
	w.is = cluster.Whereabouts{}
	good := w.folder.good.spec
	if good == nil {
		return // the next save opens it
	}
	if err := w.open(ctx, good); err != nil {
		w.trouble(err)
		return
	}
	w.plan(ctx, recheck)
}

// rewrite makes sure that a record which was open before isn't begun anew, as that of an empty fleet, where it was
// removed.
func (w *watching) rewrite(p place) error {
	if w.kept == nil || p.server != nil || w.keptIn != p.record() || cluster.Whole(w.keptIn) {
		return nil
	}
	if !w.there() {
		return fmt.Errorf("the record in %s is gone, with the folder; it is written there again when that is back",
			w.keptIn)
	}
	return cluster.Rewrite(w.keptIn, w.kept.State())
}
