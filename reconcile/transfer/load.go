package transfer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// A Resumable copy commits these steps, each followed by the name of its target.
const (
	stepLoading  = "loading "  // a Bookmark follows, up to which a load has filled it
	stepCarrying = "carrying " // it gets the bytes of a file, which may still arrive under the next leader
	stepLoaded   = "loaded "   // it is complete
	stepSpent    = "spent "    // it is being deleted
)

// IsResumable reports whether a restore has left anything in a volume that a later Run can go on with.
func (e *Env) IsResumable(at disk.Ref) bool {
	return len(e.Steps(stepLoading+at.Name+" ", stepLoaded+at.Name+" ")) > 0 && len(e.Steps(stepSpent+at.Name+" ")) == 0
}

// IsSpoiled reports whether a restore has left a volume in a state from which no later Run can complete it.
func (e *Env) IsSpoiled(at disk.Ref) bool {
	return len(e.Steps(stepCarrying+at.Name+" ")) > 0 && !e.IsResumable(at)
}

// Spend must precede the deletion of a volume that IsResumable, or a later run could go on with a file that vanishes.
func (e *Env) Spend(ctx context.Context, at disk.Ref) error {
	if !e.IsResumable(at) {
		return nil
	}
	return e.Commit(ctx, stepSpent+at.Name+" ")
}

// isLoaded reports whether an earlier run has completed the target.
func (t *transfer) isLoaded() bool { return t.Resumable && len(t.Steps(stepLoaded+t.To.Name+" ")) > 0 }

// lastBookmark returns how far earlier runs have come.
func (t *transfer) lastBookmark() (b Bookmark) {
	if noted := t.Steps(stepLoading + t.To.Name + " "); t.Resumable && len(noted) > 0 {
		_ = json.Unmarshal([]byte(noted[len(noted)-1]), &b) // This package has encoded it.
	}
	return b
}

func (t *transfer) commitBookmark(ctx context.Context, b Bookmark) error {
	b.Used = t.used
	text, _ := json.Marshal(b) // It always encodes.
	return t.Commit(context.WithoutCancel(ctx), stepLoading+t.To.Name+" "+string(text))
}

// load writes the data of a backup's files straight into the target.
func (t *transfer) load(ctx context.Context) error {
	// The host has opened the target by the time that a file is read. If this process leads then, the next leader will
	// end this load before its own.
	merge := &Merge{
		Files: t.From.Stored, From: t.lastBookmark(), Progress: t.Progress("restoring " + t.From.Name), Check: t.CheckLeader,
	}
	if t.Resumable {
		merge.Reached = func(b Bookmark) error { return t.commitBookmark(ctx, b) }
	}
	load := hypervisor.LoadRequest{To: hypervisor.Content{Path: t.To.Path(), Format: t.Format}, Used: t.used}
	load.Copies, load.Bookmarks = merge.Copies()
	var most int64
	for _, f := range t.From.Stored {
		if most += f.FileBytes; f.Compressed {
			most += f.Bytes
		}
	}
	// The lengths of the files don't tell how far they overlap. If room is scarce, the host measures their data.
	free, err := t.freeBytes(ctx, t.To)
	if err != nil {
		return err
	}
	room := free - free/100 // The rest is for the tables of qcow2.
	// A target that is used or resumed has passed that check, and holds some of the room by now.
	if min(most, t.diskBytes()) > room && !t.used && merge.From.At == (hypervisor.Bookmark{}) {
		load.Room = max(room, 1)
	}
	h, err := t.beginWriting(ctx, t.To)
	if err != nil {
		return err
	}
	err = t.To.Load(ctx, h, load, t.Progress("zeroing the rest of "+t.From.Name))
	if errors.Is(err, hypervisor.ErrNoSpace) && load.Room > 0 {
		return fmt.Errorf("%w, and pool %s has %d MiB left", err, t.To.Pool.Path, load.Room/mib)
	}
	return err
}
