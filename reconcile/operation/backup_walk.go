package operation

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/reconcile/transfer"
)

// A backup walks a large qcow2 disk whose changes are unknown; see hostwork.StrideFor. If the disk has a backup to add to,
// its host compares each stride with that. Otherwise, for a pool, the host compresses each stride into a part.

// mostCompared is how many files of a chain a host opens to compare a stride with them.
const mostCompared = 20

// walkID is what the mark of an attempt's walks has in place of the ID of a backup.
func walkID(id string) string { return id + "-walk" }

// walkIDs returns those of the operation's attempts.
func (r *Runner) walkIDs() (ids []string) {
	for _, token := range r.journal().StepsWith(journal.StepWalking) {
		ids = append(ids, walkID(r.backupID(token)))
	}
	return ids
}

// diskWalk is the walk of the n-th disk of a backup.
type diskWalk struct {
	*partWriter
	n         int
	h         hypervisor.Host
	token, id string // of the attempt, and of the mark
	room      hostwork.Room
	stride    int64
}

// walkDisks walks the disks for which that pays, and notes their marks in Runner.walked. It gives up the parts that a
// host has made unless it completes them, because a stream can't.
func (w *partWriter) walkDisks(ctx context.Context, token string) error {
	r := w.r
	h, err := r.claimedHost(ctx, r.inst.Host)
	if err != nil || !r.env.Record.State().TakesBackupParts() {
		return err
	}
	r.walked = map[string]string{}
	for n, d := range r.backedUpDisks() {
		walk := &diskWalk{partWriter: w, n: n, h: h, token: token, id: walkID(w.b.ID)}
		if d.Format == disk.CopyFormat && !d.Volume.ReadOnly && d.Bytes >= 2*h.Stride(d.Bytes) {
			err = walk.run(ctx, d)
		}
		if hostwork.CannotWalk(err) {
			r.log.Info("a disk is read whole", "error", err)
			err = walk.deleteStride(ctx)
		}
		if err == nil && r.walked[d.Path] == "" {
			err = walk.dropPlainParts(ctx)
		}
		if err != nil {
			return fmt.Errorf("disk %s: %w", w.b.Disks[n].Name, err)
		}
	}
	return nil
}

func (w *diskWalk) hasPlainParts() bool {
	return slices.ContainsFunc(w.disks[w.n].Disk.Parts, state.BackupPart.IsPlain)
}

func (w *diskWalk) dropPlainParts(ctx context.Context) error {
	if !w.hasPlainParts() {
		return nil
	}
	u, path := w.r.unfinished(), w.disks[w.n].Disk.Path
	w.disks[w.n] = state.UnfinishedDisk{}
	left, err := w.r.tender().Trim(ctx, u, slices.DeleteFunc(slices.Clone(u.Disks), func(d state.UnfinishedDisk) bool {
		return d.Disk.Path == path
	}))
	if err == nil && left == nil { // Another disk may need the mark of this attempt.
		w.r.dropMarks(ctx, slices.DeleteFunc(slices.Clone(u.Attempts), func(id string) bool { return id == walkID(w.b.ID) }))
	}
	return err
}

func (w *diskWalk) run(ctx context.Context, d state.Disk) error {
	r, begun := w.r, w.disks[w.n]
	c, earlier := r.diskCopy(w.b, w.parent, w.n), w.filesOfParent(w.n)
	switch {
	case w.hasPlainParts() && w.b.SharesMarksWith(w.n, begun.Disk):
		c.Since = hypervisor.MarkPrefix + begun.AsOf
	case begun.AsOf != "", len(earlier) == 0 && !r.staysOnHost(): // A stream has parts of its own.
		return nil
	}
	isMarked, err := w.hasMark(ctx, c)
	if isMarked && begun.Latest != "" {
		c.Since = hypervisor.MarkPrefix + begun.Latest
		isMarked, err = w.hasMark(ctx, c)
	}
	if err != nil || isMarked && begun.AsOf == "" {
		return err
	} else if isMarked {
		w.id = begun.AsOf
	} else if err := w.dropPlainParts(ctx); err != nil {
		return err
	}
	fills := len(earlier) == 0 || isMarked
	if err := w.measure(ctx, d, fills); err != nil || w.stride == 0 {
		return err
	}
	if fills {
		err = w.fill(ctx, isMarked)
	} else if sums := w.sumsOf(ctx, earlier); sums == nil {
		return ctx.Err()
	} else {
		err = w.compareWith(ctx, sums)
	}
	if err == nil {
		r.walked[d.Path] = hypervisor.MarkPrefix + w.id
	}
	return err
}

func (w *diskWalk) hasMark(ctx context.Context, c hypervisor.DiskCopy) (bool, error) {
	if c.Since == "" {
		return false, nil
	}
	changes, err := w.h.MeasureChanges(ctx, w.r.diskOwner(), []hypervisor.DiskCopy{c})
	_, has := changes[c.Path]
	return has, err
}

// measure sets room and stride.
func (w *diskWalk) measure(ctx context.Context, d state.Disk, fills bool) error {
	r := w.r
	open := func(p hypervisor.Pool) (hypervisor.Host, error) { return r.storageHostFor(ctx, r.inst.Host, p) }
	data, err := transfer.CopyBytes(ctx, open, r.inst, []state.Disk{d}, 0)
	if err == nil && data >= 2*w.h.Stride(data) {
		w.room, err = r.base.MeasureRoom(ctx, w.h, r.inst.Host, w.strideRef().Pool, forCopies)
		w.stride = hostwork.StrideFor(w.h, data, w.room, fills)
	}
	return err
}

func (w *diskWalk) strideRef() disk.Ref { return w.r.journal().StrideRef(w.token, w.n) }

func (w *diskWalk) deleteStride(ctx context.Context) error {
	at := w.strideRef()
	h, err := w.r.storageHostFor(ctx, at.Host, at.Pool)
	if err != nil {
		return err
	}
	return disk.Delete(ctx, h, at.Pool, at.Name)
}

// mark sets the mark of this attempt's walks, or adds pieces to it.
func (w *diskWalk) mark(ctx context.Context, changed []hypervisor.Range) error {
	return w.h.MarkRanges(ctx, w.r.diskOwner(),
		hypervisor.RangeMark{Path: w.b.Disks[w.n].Path, Mark: hypervisor.MarkPrefix + walkID(w.b.ID), Changed: changed})
}

// walk passes each stride from an offset on to use, while the temporary file has it.
func (w *diskWalk) walk(ctx context.Context, from int64, use func(hypervisor.CopiedStride) error) error {
	r, d := w.r, w.b.Disks[w.n]
	err := r.commitOnce(ctx, journal.StepWalking+w.token)
	if err == nil {
		err = w.mark(ctx, nil)
	}
	for err == nil && from < d.Bytes {
		var stride hypervisor.CopiedStride
		c := hypervisor.RangeCopy{Path: d.Path, To: w.strideRef().Path(), Range: hypervisor.Range{Offset: from, Length: d.Bytes - from}}
		if err = r.createEmpty(ctx, w.strideRef(), disk.CopyFormat, d.Bytes); err == nil {
			err = r.whileRoomLasts(ctx, w.h, []hostwork.Room{w.room}, w.b.Running, func(ctx context.Context) (err error) {
				stride, err = w.h.CopyStride(ctx, r.diskOwner(), c, w.stride, func(now hypervisor.JobProgress) {
					r.reporter().ReportBytes("reading "+d.Name, now)
				})
				return err
			})
		}
		if err == nil {
			err = use(stride)
		}
		if from = stride.End(); err == nil {
			err = w.deleteStride(ctx)
		}
	}
	return err
}

// fill makes a part of each stride with data, and records it.
func (w *diskWalk) fill(ctx context.Context, goesOn bool) error {
	d := &w.disks[w.n]
	if w.begin(w.n, goesOn); !goesOn {
		d.Reached = 0
		if err := w.r.checkRoomInPool(ctx, w.parent != nil || w.r.unfinished() != nil); err != nil {
			return err
		}
	}
	return w.walk(ctx, d.Reached, func(stride hypervisor.CopiedStride) error {
		if stride.Data > 0 || len(d.Disk.Parts) == 0 {
			if err := w.pack(ctx, w.n, w.strideRef(), stride.Range); err != nil {
				return err
			}
		}
		d.Reached, d.AsOf, w.b.At = stride.End(), w.id, time.Now().UTC()
		if goesOn {
			d.Latest = walkID(w.b.ID)
		}
		return w.record(ctx, "")
	})
}

// pack adds a plain part to the n-th disk.
func (w *partWriter) pack(ctx context.Context, n int, from disk.Ref, covered hypervisor.Range) error {
	r, d := w.r, &w.disks[n]
	stem := state.NextStem(w.b.ID, n, state.StemsOf(d.Disk.Parts))
	if err := r.commitOnce(ctx, stepSplitting+w.b.ID); err != nil {
		return err
	}
	if err := r.commitStep(ctx, journal.StepPackingPart+w.b.ID+" "+stem); err != nil {
		return err
	}
	p, err := r.packPart(ctx, w.b, n, from, stem, false)
	if err != nil {
		return err
	}
	p.Offset, p.End = covered.Offset, covered.End()
	d.Disk.Parts = append(slices.Clip(d.Disk.Parts), p)
	return r.commitStep(ctx, journal.StepPackedPart+stem)
}

// packLastParts completes the disks that a walk has filled, with the temporary copies of their changes. The guest is
// released only afterwards, because their parts need the walk's mark until then.
func (w *partWriter) packLastParts(ctx context.Context, token string) error {
	for n := range w.disks {
		d, from := &w.disks[n], w.r.journal().ScratchRef(token, n)
		if d.AsOf == "" {
			continue
		}
		if err := w.pack(ctx, n, from, hypervisor.Range{Length: d.Disk.Bytes}); err != nil {
			return err
		}
		d.AsOf, d.Latest = w.b.ID, ""
		if err := cmp.Or(w.record(ctx, ""), w.r.deleteFile(ctx, from)); err != nil {
			return err
		}
		w.b.SetParts(n, d.Disk.Parts)
	}
	return nil
}

// rangeSums returns checksums of a disk in a backup.
type rangeSums func(hypervisor.Summed) ([]hypervisor.PieceSum, error)

// sumsOf returns the checksums of a chain's files, which are the newest first, or nil if those can't be had without the
// files crossing the network. The controller computes those of a folder, and the host those of plain files.
func (w *diskWalk) sumsOf(ctx context.Context, files []backupFile) rangeSums {
	if w.b.Store.Folder != "" && w.r.env.Merger != nil {
		var stored []transfer.StoredFile
		for _, f := range files {
			stored = append(stored, f.in(w.store))
		}
		copies, err := transfer.OpenCopies(ctx, stored)
		if err != nil {
			return nil
		}
		return func(s hypervisor.Summed) ([]hypervisor.PieceSum, error) {
			sums, err := w.r.env.Merger.SumCopies(files[0].Bytes, copies, s)
			if err != nil && ctx.Err() == nil {
				err = fmt.Errorf("%w: %v", hypervisor.ErrUnreadable, err)
			}
			return sums, err
		}
	}
	onHost, _ := filesOnHost(files, w.b.Store, w.strideRef())
	pathsIn := func(r hypervisor.Range) (paths []string) {
		for i, f := range files {
			if f.Offset < r.End() && r.Offset < f.End {
				paths = append(paths, onHost[i].At.Path())
			}
		}
		return paths
	}
	if len(onHost) == 0 || len(pathsIn(hypervisor.Range{Length: 1})) >= mostCompared ||
		slices.ContainsFunc(files, func(f backupFile) bool { return backup.VerifyDisk(ctx, w.store, f.DiskFile) != nil }) {
		return nil
	}
	return func(s hypervisor.Summed) ([]hypervisor.PieceSum, error) {
		switch paths := pathsIn(s.Range); {
		case len(paths) > mostCompared+2:
			return nil, fmt.Errorf("%w: its chain is too long for a host", hypervisor.ErrUnsupported)
		case len(paths) > 0:
			return w.sum(ctx, hypervisor.RangeOfFiles{Path: paths[0], Below: paths[1:], Summed: s})
		}
		return nil, nil
	}
}

func (w *diskWalk) sum(ctx context.Context, files hypervisor.RangeOfFiles) ([]hypervisor.PieceSum, error) {
	return w.r.transfers().SumRange(ctx, w.r.inst.Host, files, w.b.Disks[w.n].Name)
}

// compareWith marks the slices that differ from a backup.
func (w *diskWalk) compareWith(ctx context.Context, earlier rangeSums) error {
	err := w.walk(ctx, 0, func(stride hypervisor.CopiedStride) error {
		differing, err := hostwork.FindDifferences(stride.Range, func(s hypervisor.Summed) ([]hypervisor.Range, error) {
			was, err := earlier(s)
			if err != nil {
				return nil, err
			}
			now, err := w.sum(ctx, hypervisor.RangeOfFiles{Path: w.strideRef().Path(), Summed: s})
			return hypervisor.DifferingPieces(was, now), err
		})
		if err != nil || len(differing) == 0 {
			return err
		}
		return w.mark(ctx, differing)
	})
	w.b.Disks[w.n].Compared = err == nil
	return err
}
