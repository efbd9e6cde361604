package operation

import (
	"context"
	"errors"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// backupSums keeps the lists of checksums of a streamed backup. With those of its chain, a disk that has lost its
// bitmap is read again but not stored again.
type backupSums struct {
	r         *Runner
	store     backup.Store
	b, parent *state.Backup
	lists     []backup.SumList // one for each disk
	earlier   *backup.DiskSums // of the disk that was compared last, or nil
}

func (r *Runner) newBackupSums(store backup.Store, b, parent *state.Backup) *backupSums {
	return &backupSums{r: r, store: store, b: b, parent: parent, lists: make([]backup.SumList, len(b.Disks))}
}

// attach has the stream of the n-th disk fill its list, and compare the disk if there is no bitmap.
func (s *backupSums) attach(ctx context.Context, n int, stream *hypervisor.DiskStream) {
	stream.Summed = s.lists[n].Add
	stream.Compare = func(length int64) *hypervisor.Comparison { return s.compare(ctx, n, length) }
}

// compare returns the comparison of the n-th disk with the parent, or nil unless all lists of the chain are intact.
func (s *backupSums) compare(ctx context.Context, n int, length int64) *hypervisor.Comparison {
	base, ok := s.b.BaseOf(n, s.parent)
	if !ok {
		return nil
	}
	chain, _ := s.r.env.Record.State().Chain(s.parent)
	files, err := filesOf(chain, base)
	if err != nil || slices.ContainsFunc(files, func(f backupFile) bool { return f.Disks[f.n].Sums == "" }) {
		return nil
	}
	d := &s.b.Disks[n]
	if err := s.merge(ctx, files, d.Bytes); err != nil {
		if ctx.Err() == nil {
			s.r.warn(d.Name + " can't be compared with the backup before, and is copied in full: " + err.Error())
		}
		return nil
	}
	d.Compared = true
	progress := &progressWriter{total: length, progress: s.r.reporter().TransferProgress("comparing " + d.Name)}
	paced := backup.Pace(ctx, progress, s.r.backupBandwidth)
	return &hypervisor.Comparison{Sums: s.earlier, Read: paced}
}

// merge sets earlier from the lists of a disk's files, which begin with the newest.
func (s *backupSums) merge(ctx context.Context, files []backupFile, bytes int64) (err error) {
	s.dropEarlier()
	s.earlier, err = backup.NewDiskSums(bytes)
	for i := len(files) - 1; i >= 0 && err == nil; i-- {
		err = s.earlier.Apply(ctx, s.store, files[i].Backup, files[i].n)
	}
	if err != nil {
		s.dropEarlier()
	}
	return err
}

func (s *backupSums) dropEarlier() {
	if s.earlier != nil {
		s.earlier.Close()
		s.earlier = nil
	}
}

// put stores the lists. A backup is good without one for which the controller had no room.
func (s *backupSums) put(ctx context.Context) error {
	for n := range s.lists {
		err := s.lists[n].Put(ctx, s.store, s.b, n)
		if errors.Is(err, backup.ErrNoRoomForSums) {
			s.r.warn("a drain or a crash will cost a full copy of " + s.b.Disks[n].Name + ": " + err.Error())
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (s *backupSums) close() {
	s.dropEarlier()
	for n := range s.lists {
		s.lists[n].Close()
	}
}
