package replica

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// walkDisks saves the round its large full copies; see hostwork.StrideFor. A disk that has only lost its mark is compared
// with its base. Any other fills a new one. The record has the progress, so a later round goes on with it.
func (rd *round) walkDisks(ctx context.Context) error {
	if err := rd.dropUnfitWalks(ctx); err != nil {
		return err
	}
	if rd.tops != nil || !rd.Record.State().TakesBackupParts() || time.Since(rd.slot.walkFailed) < comparePause {
		return nil
	}
	isWalked := false
	for n := range rd.disks {
		if !rd.disks[n].isFull {
			continue
		}
		if err := rd.walkDisk(ctx, n); hostwork.CannotWalk(err) {
			rd.Log.Info("a disk is copied whole", "error", err)
			rd.slot.walkFailed = time.Now()
			if err := rd.cleanUp(ctx); err != nil {
				return err
			}
		} else if err != nil {
			return err
		}
		isWalked = isWalked || rd.disks[n].walk != nil
	}
	if !isWalked {
		return nil
	}
	err := rd.readGuest(ctx, func(ctx context.Context) error {
		h, err := rd.checkDomain(ctx)
		if err != nil {
			return err
		}
		return rd.measure(ctx, h)
	})
	if err == nil && slices.ContainsFunc(rd.disks, func(d roundDisk) bool { return d.walk != nil && d.isFull }) {
		return errMarkLost
	}
	return err
}

// isComparable reports whether the disk's base needs only what differs from it.
func (d roundDisk) isComparable() bool {
	return d.was != nil && d.was.Doubt == "" && d.was.Bytes == d.Bytes
}

// dropUnfitWalks gives up the walks that no disk needs, or whose files have changed.
func (rd *round) dropUnfitWalks(ctx context.Context) error {
	var unfit []state.ReplicaWalk
	for _, w := range rd.replica.Walks {
		fits := w.File.Host == rd.replica.Host && slices.ContainsFunc(rd.disks, func(d roundDisk) bool {
			return d.isFull && d.Path == w.Of && d.Bytes == w.Bytes && (w.IsNew || d.isComparable() && d.was.Base == w.File.Path)
		})
		if fits {
			now, err := rd.Fingerprint(ctx, refOf(w.File))
			if err != nil {
				return err
			}
			fits = now != "" && (now == w.Fingerprint || w.Fingerprint == "" && w.Filled > 0)
		}
		if !fits {
			unfit = append(unfit, w)
		}
	}
	if len(unfit) == 0 {
		return nil
	}
	return rd.note(ctx, func(n *state.ReplicaNote) {
		spendWalks(n, func(w state.ReplicaWalk) bool { return slices.Contains(unfit, w) })
	})
}

func refOf(f state.ReplicaFile) disk.Ref { return disk.At(f.Host, f.Pool, f.Path) }

// spendWalks ends the chosen walks. Their new files are spent, unless the copy has them by now.
func spendWalks(n *state.ReplicaNote, chosen func(state.ReplicaWalk) bool) {
	n.Walks = slices.DeleteFunc(n.Walks, func(w state.ReplicaWalk) bool {
		if chosen(w) && w.IsNew && !hasFile(n.Copy, w.File) {
			n.Spent = append(n.Spent, w.File)
		}
		return chosen(w)
	})
}

// checkWalkedFile fails if somebody else has written to the file of a walk. w may be nil.
func (rd *round) checkWalkedFile(ctx context.Context, w *state.ReplicaWalk) error {
	if w == nil {
		return nil
	}
	now, err := rd.Fingerprint(ctx, refOf(w.File))
	if err == nil && now != w.Fingerprint {
		return fmt.Errorf("%s on %s has changed during the round", w.File.Path, rd.HostName(w.File.Host))
	}
	return err
}

// walker walks one disk.
type walker struct {
	*round
	state.ReplicaWalk
	n      int
	disk   *roundDisk
	stride int64
}

// walkDisk makes the n-th disk an incremental one, if it is large enough.
func (rd *round) walkDisk(ctx context.Context, n int) error {
	d := &rd.disks[n]
	h, err := rd.ClaimedHost(ctx, rd.Instance.Host)
	if err != nil || d.toCopy < 2*h.Stride(d.toCopy) {
		return err
	}
	room, err := rd.measureRoom(ctx, h, poolOnHost{rd.Instance.Host, d.from.Pool}, 2*h.Stride(d.toCopy))
	w := &walker{round: rd, n: n, disk: d, stride: hostwork.StrideFor(h, d.toCopy, room, !d.isComparable())}
	if err != nil || w.stride == 0 {
		return err
	}
	release, err := rd.takeLongTurns(ctx)
	if err != nil {
		return err
	}
	defer release()
	for err = w.begin(ctx); err == nil && w.Reached < w.Bytes; {
		err = w.step(ctx)
	}
	if err != nil {
		return err
	}
	d.walk, d.since = &w.ReplicaWalk, w.Mark
	if w.IsNew {
		d.was = &state.ReplicaDisk{Of: d.Path, Pool: rd.Instance.PoolOf(d.Disk), Base: w.File.Path, Bytes: d.Bytes}
	}
	d.was = new(*d.was)
	d.was.Fingerprint, d.was.Compared, d.was.Comparing = w.Fingerprint, rd.comparisonTime(), state.ReplicaComparison{}
	return nil
}

// save notes the walk, and gives up the names of a round if it has used them.
func (w *walker) save(ctx context.Context, spendsNames bool) error {
	return w.note(ctx, func(n *state.ReplicaNote) {
		others := slices.DeleteFunc(n.Walks, func(other state.ReplicaWalk) bool { return other.Of == w.Of })
		n.Walks = append(others, w.ReplicaWalk)
		if spendsNames {
			w.spendNext(n)
		}
	})
}

// begin takes up the disk's walk or makes one, and sees to its mark and its file.
func (w *walker) begin(ctx context.Context) error {
	d, token := w.disk, hostwork.NewToken()
	at := slices.IndexFunc(w.replica.Walks, func(one state.ReplicaWalk) bool { return one.Of == d.Path })
	switch {
	case at >= 0:
		w.ReplicaWalk = w.replica.Walks[at]
	case d.isComparable():
		base := state.ReplicaFile{Host: w.replica.Host, Pool: d.was.Pool, Path: d.was.Base}
		w.ReplicaWalk = state.ReplicaWalk{Of: d.Path, Bytes: d.Bytes, File: base, Fingerprint: d.was.Fingerprint}
	default:
		w.ReplicaWalk = state.ReplicaWalk{Of: d.Path, Bytes: d.Bytes, File: replicaFile(w.targetRef(token, w.n)), IsNew: true}
		if _, err := w.roomAtPartner(ctx, withTables(d.toCopy)); err != nil {
			return err
		}
	}
	if w.IsNew {
		w.announceFullCopy(*d)
	}
	if hasMark, err := w.hasMark(ctx); err != nil || hasMark {
		return err
	}
	w.Mark, w.Reached, w.HasLostMark = (&state.ReplicaRound{Token: token}).Mark(), 0, w.HasLostMark || w.Mark != ""
	if err := w.save(ctx, false); err != nil {
		return err
	}
	if err := w.mark(ctx, nil); err != nil || !w.IsNew || w.Filled > 0 || w.Fingerprint != "" {
		return err
	}
	_, err := w.create(ctx, refOf(w.File), w.Bytes)
	return err
}

func (w *walker) hasMark(ctx context.Context) (has bool, err error) {
	if w.Mark == "" {
		return false, nil
	}
	err = w.readGuest(ctx, func(ctx context.Context) error {
		h, err := w.checkDomain(ctx)
		if err != nil {
			return err
		}
		changes, err := w.measureChanges(ctx, h, []hypervisor.DiskCopy{{Path: w.Of, Since: w.Mark}})
		_, has = changes[w.Of]
		return err
	})
	return has, err
}

// mark sets the walk's mark, or adds pieces to it. It uses none of the names of a round.
func (w *walker) mark(ctx context.Context, changed []hypervisor.Range) error {
	defer func(unused string) { w.slot.unused = unused }(w.slot.unused)
	return w.whileReading(ctx, func(ctx context.Context, h hypervisor.Host) error {
		return h.MarkRanges(ctx, hypervisor.OfDomain(w.Instance.UUID),
			hypervisor.RangeMark{Path: w.Of, Mark: w.Mark, Changed: changed})
	})
}

func (w *walker) roomAtPartner(ctx context.Context, needed int64) (hostwork.Room, error) {
	partner, err := w.ClaimedHost(ctx, w.replica.Host)
	if err != nil {
		return hostwork.Room{}, err
	}
	room, err := w.measureRoom(ctx, partner, poolOnHost{w.replica.Host, w.disk.from.Pool}, needed)
	room.Purpose = forReplica
	if err != nil {
		return room, err
	}
	return room, room.CheckSpare(needed)
}

// step takes the walk one stride further.
func (w *walker) step(ctx context.Context) error {
	if err := w.deleteSpent(ctx, w.replica.Host); err != nil { // A late merge must find nothing.
		return err
	}
	if err := w.reserveNames(ctx); err != nil {
		return err
	}
	from, layer := w.scratchRef(w.replica.Next.Token, w.n), w.layerRef(w.replica.Next.Token, w.n)
	stride, err := w.copyStride(ctx, from)
	if err == nil && w.IsNew && w.Reached >= w.Filled {
		if stride.Data > 0 {
			err = w.fill(ctx, from, layer)
		}
		w.Filled = stride.End()
	}
	if err == nil && (!w.IsNew || w.HasLostMark) {
		err = w.compare(ctx, from, stride.Range)
	}
	if err == nil {
		err = w.deleteReplicaFile(ctx, replicaFile(from))
	}
	if err == nil && w.Fingerprint == "" {
		w.Fingerprint, err = w.Guest.Fingerprint(ctx, refOf(w.File))
	}
	if err != nil {
		return err
	}
	w.Reached = stride.End()
	return w.save(ctx, true)
}

// compare marks the slices in which a stride differs from the file.
func (w *walker) compare(ctx context.Context, stride disk.Ref, r hypervisor.Range) error {
	differing, err := hostwork.FindDifferences(r, func(s hypervisor.Summed) (differing []hypervisor.Range, err error) {
		err = w.inTurn(ctx, turnKey{to: w.replica.Host}, func(ctx context.Context) error {
			var ourErr, theirErr error
			differing, ourErr, theirErr = w.compareFiles(ctx, w.disk.Name,
				hypervisor.RangeOfFiles{Path: stride.Path(), Summed: s}, hypervisor.RangeOfFiles{Path: w.File.Path, Summed: s})
			return cmp.Or(ourErr, theirErr)
		})
		return differing, err
	})
	if err != nil || len(differing) == 0 {
		return err
	}
	return w.mark(ctx, differing)
}

// copyStride copies the next stride into a new temporary file. One that is only to be compared ends with what is filled.
func (w *walker) copyStride(ctx context.Context, to disk.Ref) (stride hypervisor.CopiedStride, err error) {
	c := hypervisor.RangeCopy{Path: w.Of, To: to.Path(), Range: hypervisor.Range{Offset: w.Reached, Length: w.Bytes - w.Reached}}
	if w.Reached < w.Filled {
		c.Length = w.Filled - w.Reached
	}
	err = w.whileReading(ctx, func(ctx context.Context, h hypervisor.Host) error {
		room, err := w.measureRoom(ctx, h, poolOnHost{w.Instance.Host, to.Pool}, w.stride)
		room.Purpose = forReading
		if err == nil {
			_, err = w.create(ctx, to, w.Bytes)
		}
		if err != nil {
			return err
		}
		job := hostwork.Copy{Owner: w.Instance.UUID, Rooms: []hostwork.Room{room}, HoldsGuest: !w.isOff}
		return hostwork.WhileRoomLasts(ctx, h, job, func(ctx context.Context) (err error) {
			stride, err = h.CopyStride(ctx, hypervisor.OfDomain(w.Instance.UUID), c, w.stride, func(now hypervisor.JobProgress) {
				w.ReportBytes("reading "+w.disk.Name, now)
			})
			return err
		})
	})
	return stride, err
}

// fill sends a stride, and merges it into the new base.
func (w *walker) fill(ctx context.Context, from, layer disk.Ref) error {
	v, err := w.ReadFile(withoutScan(ctx), from)
	if err != nil {
		return err
	}
	room, err := w.roomAtPartner(ctx, 2*max(v.FileBytes, v.Allocated))
	if err != nil {
		return err
	}
	partner, err := w.ClaimedHost(ctx, w.replica.Host)
	if err != nil {
		return err
	}
	err = hostwork.WhilePoolsLast(ctx, partner, []hostwork.Room{room}, func(ctx context.Context) error {
		return w.inTurn(ctx, turnKey{from: w.Instance.Host, to: w.replica.Host}, func(ctx context.Context) error {
			return w.sendFile(ctx, w.disk, from, layer, v)
		})
	})
	if err == nil && w.Fingerprint != "" { // Afterwards nothing could tell the merge from a foreign write.
		err = w.checkWalkedFile(ctx, &w.ReplicaWalk)
		w.Fingerprint = ""
		if err == nil {
			err = w.save(ctx, false)
		}
	}
	if err != nil {
		return err
	}
	err = w.inTurn(ctx, turnKey{to: w.replica.Host}, func(ctx context.Context) error {
		return w.mergeDisk(ctx, w.replica.Host, state.ReplicaDisk{Of: w.Of, Pool: w.File.Pool, Base: w.File.Path, Layer: layer.Path()})
	})
	if err != nil {
		return err
	}
	return w.deleteReplicaFile(ctx, replicaFile(layer))
}
