package operation

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// partWriter stores the files of a streamed backup, and their lists of checksums. It reads each back while the next is
// written, and records the progress as an unfinished backup.
type partWriter struct {
	r         *Runner
	store     backup.Store
	b, parent *state.Backup
	disks     []state.UnfinishedDisk // for each disk of b; AsOf is "" until there is progress

	list     backup.SumList   // of the file that is being written
	earlier  *backup.DiskSums // of the disk that was compared last, or nil
	written  int64            // of the present disk, by this attempt
	readBack errgroup.Group
	last     backup.ReadBack // of the backup's last file, which waits until the guest is released
}

func (r *Runner) newPartWriter(store backup.Store, b, parent *state.Backup) *partWriter {
	w := &partWriter{r: r, store: store, b: b, parent: parent}
	for n := range b.Disks {
		d, _ := r.unfinished().DiskFor(b, n, parent)
		w.disks = append(w.disks, d)
	}
	return w
}

// attach has the stream of the n-th disk go on from earlier attempts, and pass its files to w.
func (w *partWriter) attach(ctx context.Context, n int, s *hypervisor.DiskStream) {
	s.Splits = w.r.env.Record.State().TakesBackupParts()
	s.Save = func(p hypervisor.Part, write func(io.Writer) error) error { return w.save(ctx, n, p, write) }
	s.Summed, s.Refines = w.list.Add, w.r.walked[s.Path] != "" && w.disks[n].AsOf == ""
	s.Compare = func(length int64) *hypervisor.Comparison { return w.compare(ctx, n, length) }
	d := w.disks[n]
	if d.AsOf == "" {
		return
	}
	s.Resume = &hypervisor.Resumption{Reached: d.Reached}
	if w.b.SharesMarksWith(n, d.Disk) {
		s.Resume.Mark = hypervisor.MarkPrefix + d.AsOf
	}
	// The parent's bitmap says nothing of what a part has, because the disk may have been reverted since.
	if !d.Disk.Incremental || d.Extent() > d.Reached {
		s.Since = ""
	}
}

// save stores one file of the n-th disk, unless that is empty and the disk has another.
func (w *partWriter) save(ctx context.Context, n int, p hypervisor.Part, write func(io.Writer) error) error {
	d, isLast := &w.disks[n], p.End == w.b.Disks[n].Bytes
	if p.Offset == 0 {
		w.begin(n, p.Adds)
	}
	var readBack backup.ReadBack
	stem := ""
	if mutant.TrustUnfinished && p.Adds && d.AsOf != "" && d.AsOf != w.b.ID {
		p.IsEmpty = true
	}
	if !p.IsEmpty || isLast && len(d.Disk.Parts) == 0 {
		f, check, err := w.put(ctx, n, p, write)
		if err != nil {
			return err
		}
		d.Disk.Parts, readBack, stem = append(slices.Clip(d.Disk.Parts), f), check, f.Stem
	}
	if err := w.readBack.Wait(); err != nil {
		return err
	}
	d.Reached, d.AsOf, d.Latest = p.End, w.b.ID, ""
	isVeryLast := isLast && n == len(w.disks)-1
	if w.r.unfinished() != nil || !isLast || p.Length >= hypervisor.LeastStride/2 && !isVeryLast {
		if err := w.record(ctx, stem); err != nil {
			return err
		}
	}
	if isVeryLast {
		w.last = readBack
	} else if readBack != nil {
		w.readBack.Go(func() error { return readBack(ctx, w.store) })
	}
	return nil
}

// begin notes what the files of the n-th disk stand on.
func (w *partWriter) begin(n int, adds bool) {
	d, now := &w.disks[n], *w.b
	goesOn, isIncremental := adds && d.AsOf != "", adds
	if goesOn {
		isIncremental = d.Disk.Incremental
	} else {
		d.Disk.Parts = nil
	}
	now.Disks = slices.Clone(now.Disks)
	if isIncremental {
		now.AddTo(n, w.parent)
	}
	now.Disks[n].Parts = d.Disk.Parts
	d.Disk, w.written = now.Disks[n], 0
}

func (w *partWriter) put(
	ctx context.Context, n int, p hypervisor.Part, write func(io.Writer) error,
) (_ state.BackupPart, readBack backup.ReadBack, err error) {
	r, d := w.r, w.disks[n].Disk
	f := backup.DiskFile{Bytes: d.Bytes, BackupPart: state.BackupPart{Stem: state.DiskStem(w.b.ID, n), End: d.Bytes}}
	if len(d.Parts) > 0 || p.End < d.Bytes {
		f.Stem, f.Offset, f.End = state.NextStem(w.b.ID, n, state.StemsOf(d.Parts)), p.Offset, p.End
		if err := r.commitOnce(context.WithoutCancel(ctx), stepSplitting+w.b.ID); err != nil {
			return f.BackupPart, nil, err
		}
	}
	progress := &progressWriter{w.written, w.written + p.Length + p.Left, r.reporter().TransferProgress("compressing " + d.Name)}
	defer func() { w.list.Close(); w.list = backup.SumList{} }()
	readBack, err = backup.PutDisk(ctx, w.store, &f, func(to io.Writer) error {
		return write(io.MultiWriter(backup.Pace(ctx, to, r.backupBandwidth), progress))
	})
	w.written += p.Length
	if err == nil && f.FileBytes != p.Length {
		err = fmt.Errorf("%d of the %d bytes of %s have arrived", f.FileBytes, p.Length, d.Name)
	}
	if err == nil {
		err = w.list.Put(ctx, w.store, &f.BackupPart)
	}
	if errors.Is(err, backup.ErrNoRoomForSums) { // A backup is good without its lists.
		r.warn("a crash or an interruption will cost a full copy of " + d.Name + ": " + err.Error())
		err = nil
	}
	return f.BackupPart, readBack, err
}

// record commits the progress. unread is the stem of the file that is yet to be read back, or "".
func (w *partWriter) record(ctx context.Context, unread string) error {
	if !w.r.env.Record.State().TakesBackupParts() {
		return nil
	}
	u := w.r.unfinished()
	if u == nil {
		u = &state.UnfinishedBackup{UUID: w.b.UUID, Store: w.b.Store}
	}
	u = u.Keeping(slices.DeleteFunc(slices.Clone(w.disks), func(d state.UnfinishedDisk) bool { return d.AsOf == "" }))
	for _, d := range u.Disks {
		for _, id := range d.Bitmaps() {
			if !slices.Contains(u.Attempts, id) {
				u.Attempts = append(slices.Clip(u.Attempts), id)
			}
		}
	}
	u.ID, u.Instance, u.At, u.Unread = w.b.ID, w.b.Instance, w.b.At, unread
	if w.parent != nil {
		u.Parent = w.parent.ID
	}
	// An abort may end ctx. A commit that it interrupted could take effect after the undo has deleted the file.
	return w.r.tender().Record.CommitBackups(context.WithoutCancel(ctx), &state.BackupNews{Unfinished: u})
}

// compare returns the comparison of the n-th disk with what the store has of it, or nil unless all its lists are intact.
func (w *partWriter) compare(ctx context.Context, n int, length int64) *hypervisor.Comparison {
	until, ok := w.readLists(ctx, n)
	if !ok {
		return nil
	}
	d := &w.b.Disks[n]
	d.Compared = until == 0
	progress := &progressWriter{total: length, progress: w.r.reporter().TransferProgress("comparing " + d.Name)}
	return &hypervisor.Comparison{Sums: w.earlier, Until: until, Read: backup.Pace(ctx, progress, w.r.backupBandwidth)}
}

// filesOfParent returns the files of the parent's chain that the n-th disk can add to, the newest first, or none.
func (w *partWriter) filesOfParent(n int) []backupFile {
	base, ok := w.b.BaseOf(n, w.parent)
	if !ok {
		return nil
	}
	chain, _ := w.r.env.Record.State().Chain(w.parent)
	files, _ := filesOf(chain, base) // After an error there are none.
	return files
}

// readLists sets earlier to what the store has of the n-th disk. until is as in hypervisor.Comparison.
func (w *partWriter) readLists(ctx context.Context, n int) (until int64, ok bool) {
	d, begun := &w.b.Disks[n], w.disks[n]
	parts, until := begun.Disk.Parts, begun.Extent()
	if begun.AsOf == "" || begun.Disk.Incremental {
		files := w.filesOfParent(n)
		if len(files) == 0 {
			return 0, false
		}
		for _, f := range files {
			parts = slices.Insert(slices.Clip(parts), 0, f.BackupPart)
		}
		until = 0
	}
	if slices.ContainsFunc(parts, func(p state.BackupPart) bool { return p.Sums == "" }) {
		return 0, false
	}
	err := w.mergeLists(ctx, parts, d.Bytes)
	if err != nil && ctx.Err() == nil {
		w.r.warn(d.Name + " can't be compared with the backup before, and is copied in full: " + err.Error())
	}
	return until, err == nil
}

// mergeLists sets earlier from the lists of a disk's files, which begin with the oldest.
func (w *partWriter) mergeLists(ctx context.Context, parts []state.BackupPart, bytes int64) (err error) {
	w.dropEarlier()
	w.earlier, err = backup.NewDiskSums(bytes)
	for i := 0; i < len(parts) && err == nil; i++ {
		err = w.earlier.Apply(ctx, w.store, parts[i])
	}
	if err != nil {
		w.dropEarlier()
	}
	return err
}

func (w *partWriter) dropEarlier() {
	if w.earlier != nil {
		w.earlier.Close()
		w.earlier = nil
	}
}

// copied gives b its files once all disks are read, and returns which of them add to the parent.
func (w *partWriter) copied() (incremental []bool) {
	for n, d := range w.disks {
		w.b.SetParts(n, d.Disk.Parts)
		incremental = append(incremental, d.Disk.Incremental)
	}
	return incremental
}

// finish reads the last file back, and deletes the files of earlier attempts that the backup doesn't need.
func (w *partWriter) finish(ctx context.Context) (err error) {
	if w.last != nil {
		err = w.last(ctx, w.r.tender().Verifying(w.store, w.b))
	}
	if u := w.r.unfinished(); err == nil && u != nil {
		_, err = w.r.tender().Trim(ctx, u, u.Disks)
	}
	return err
}
