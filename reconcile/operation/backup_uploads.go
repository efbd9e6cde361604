package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
)

// errSuperseded means that a newer backup of the same guest has taken an operation's place in the uploadLine.
var errSuperseded = errors.New("a newer backup has taken its place in the line of uploads")

// uploadLine gives released backups their turns to upload and prune. A guest has one turn at a time, and the fleet a
// limited number of those that upload. Only the leader runs operations, so the line isn't in the record: a new leader
// forms it again. The zero value is ready for use.
type uploadLine struct {
	mu              sync.Mutex
	active, waiting []*uploadPlace
}

// uploadPlace is an operation's place in the uploadLine.
type uploadPlace struct {
	operation, guest, tenant string
	asked                    bool       // a command waits for it
	uploads                  bool       // it counts against the fleet's limit
	answer                   chan error // receives nil for the turn, or errSuperseded
}

// yieldsTo reports whether p leaves its work to other, so that operations don't pile up behind a slow uplink. A command
// doesn't lose its place to the schedule.
func (p *uploadPlace) yieldsTo(other *uploadPlace) bool {
	return p.guest == other.guest && state.CompareIDs(p.operation, other.operation) < 0 && (!p.asked || other.asked)
}

// join adds p to the line. limit is the most uploads at once.
func (l *uploadLine) join(p *uploadPlace, limit int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.hasRoom(p, limit) && slices.ContainsFunc(l.waiting, p.yieldsTo) {
		p.answer <- errSuperseded
		return
	}
	at := len(l.waiting)
	for i, other := range slices.Backward(l.waiting) {
		if other.yieldsTo(p) {
			other.answer <- errSuperseded
			l.waiting, at = slices.Delete(l.waiting, i, i+1), i
		}
	}
	l.waiting = slices.Insert(l.waiting, at, p)
	l.admit(limit)
}

// leave removes p from the line, whether it has its turn or not.
func (l *uploadLine) leave(p *uploadPlace, limit int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	isIt := func(other *uploadPlace) bool { return other == p }
	l.active, l.waiting = slices.DeleteFunc(l.active, isIt), slices.DeleteFunc(l.waiting, isIt)
	l.admit(limit)
}

func (l *uploadLine) admit(limit int) {
	var rest []*uploadPlace
	for _, p := range l.waiting {
		if l.hasRoom(p, limit) {
			l.active = append(l.active, p)
			p.answer <- nil
		} else {
			rest = append(rest, p)
		}
	}
	l.waiting = rest
}

// hasRoom reports whether p can have its turn now. An upload may take days, so a tenant gets at most half of them, and
// all tenants together leave one to the host stack.
func (l *uploadLine) hasRoom(p *uploadPlace, limit int) bool {
	var all, ofTenants, own int
	for _, other := range l.active {
		if other.guest == p.guest {
			return false
		}
		if !other.uploads {
			continue
		}
		if all++; other.tenant != "" {
			ofTenants++
		}
		if other.tenant == p.tenant {
			own++
		}
	}
	return !p.uploads || all < limit && (p.tenant == "" || 2*own < limit && ofTenants < max(1, limit-1))
}

func needsUpload(r *Runner) bool { return r.op.Backup.CopyTo.Bucket != "" }

func needsNoUpload(*Runner) bool { return false }

// inTurn makes a step of a backup wait until no other operation works on the guest's backups and, if the step uploads,
// until the fleet has room for that. The run keeps its turn for the later steps. The step is skipped if a newer backup
// is to do its work.
func inTurn(uploads func(*Runner) bool, do func(context.Context, *Runner) error) func(context.Context, *Runner) error {
	return func(ctx context.Context, r *Runner) error {
		if !r.op.IsReleased() { // It has its guest, which keeps the others away.
			return untilFenced(do)(ctx, r)
		}
		switch err := r.awaitTurn(ctx, uploads(r)); {
		case err == nil:
			return do(ctx, r)
		case !errors.Is(err, errSuperseded):
			return err
		case uploads(r) && r.aborted == nil:
			r.warn(fmt.Sprintf("%s is not copied off site before the next backup", r.op.Backup.Released.ID))
		case uploads(r) && r.op.Backup.Asked:
			return fmt.Errorf("%w: %s is made, but not copied off site: %w", ErrInvalid, r.op.Backup.Released.ID, err)
		}
		return nil
	}
}

// awaitTurn sets r.place. A run whose abort came too late doesn't wait, and leaves the work to the next backup.
func (r *Runner) awaitTurn(ctx context.Context, uploads bool) error {
	if r.place != nil && (r.place.uploads || !uploads) {
		return nil
	}
	r.leaveUploadLine()
	r.place = &uploadPlace{
		operation: r.op.ID, guest: r.op.Backup.Released.UUID(), tenant: r.op.Owner(), asked: r.op.Backup.Asked,
		uploads: uploads, answer: make(chan error, 1),
	}
	r.env.uploads.join(r.place, r.uploadLimit())
	err := errSuperseded
	if len(r.place.answer) > 0 {
		err = <-r.place.answer
	} else if r.aborted != nil {
		r.report(planner.Progress{Step: state.StepNote, Message: "the backup is made, and waits for other uploads"})
		select {
		case err = <-r.place.answer:
		case <-r.aborted:
			err = ErrAborted
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	if err != nil {
		r.leaveUploadLine()
	}
	return err
}

func (r *Runner) leaveUploadLine() {
	if r.place != nil {
		r.env.uploads.leave(r.place, r.uploadLimit())
		r.place = nil
	}
}

// uploadLimit is parallel_total. Uploads are counted apart from the backups that read disks.
func (r *Runner) uploadLimit() int {
	return r.env.Record.State().Whole().Backup.WithDefaults().ParallelTotal
}
