package operation

import (
	"context"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner"
)

// unfinished returns what earlier attempts have stored of the subject's backup, or nil.
func (r *Runner) unfinished() *state.UnfinishedBackup {
	u, _ := r.env.Record.State().Unfinished.Get(r.journal().Subject().UUID)
	return u
}

// reviewUnfinished reduces the unfinished backup to the disks that b can go on with. It returns the parent that b keeps.
func (r *Runner) reviewUnfinished(ctx context.Context, b, parent *state.Backup) (*state.Backup, error) {
	u := r.unfinished()
	if u == nil {
		return parent, nil
	}
	var disks []state.UnfinishedDisk
	fits := u.Store.Same(b.Store) && u.Store.Key == b.Store.Key && u.Instance.Tenant() == b.Instance.Tenant() &&
		(u.Parent == "" || parent != nil && parent.ID == u.Parent)
	for n := range b.Disks {
		if d, ok := u.DiskFor(b, n, parent); ok && fits {
			disks = append(disks, d)
		}
	}
	if len(disks) > 0 {
		if isIntact, err := r.tender().IsIntact(ctx, u.Keeping(disks)); err != nil {
			return nil, err
		} else if !isIntact {
			r.warn("the unfinished backup " + u.ID + " has lost a file, so this one begins anew")
			disks = nil
		}
	}
	u, err := r.trimUnfinished(ctx, u, disks)
	if err != nil || u == nil {
		return parent, err
	}
	r.report(planner.Progress{Step: state.StepNote, Message: fmt.Sprintf(
		"it goes on with the %s that were stored before", phrase.Bytes(u.StoredBytes()))})
	if u.Parent == "" {
		return r.noParent(b, disks[0].Disk.WhyFull)
	}
	return parent, nil
}

// trimUnfinished is Tender.Trim. If nothing is left, it drops the bitmaps too.
func (r *Runner) trimUnfinished(
	ctx context.Context, u *state.UnfinishedBackup, disks []state.UnfinishedDisk,
) (*state.UnfinishedBackup, error) {
	left, err := r.tender().Trim(ctx, u, disks)
	if err == nil && left == nil {
		r.dropMarks(ctx, u.Attempts)
	}
	return left, err
}

// unrecordedStems returns the stems of the files that an attempt may have written, and that the record doesn't have.
// An attempt records each of several files of a disk before it begins the next.
func (r *Runner) unrecordedStems(id string) (stems []string) {
	subject, recorded := r.journal().Subject(), r.unfinished().Stems()
	if made := r.madeBackup(); made != nil {
		recorded = append(recorded, made.Stems()...)
	}
	for n := range subject.BackedUpDisks() {
		stems = append(stems, state.DiskStem(id, n))
		if r.isCommitted(stepSplitting + id) {
			stems = append(stems, state.NextStem(id, n, recorded))
		}
	}
	return slices.DeleteFunc(stems, func(stem string) bool { return slices.Contains(recorded, stem) })
}

// stepSplitting is followed by the ID of an attempt that may have written a file with a number.
const stepSplitting = "splitting "
