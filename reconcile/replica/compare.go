package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/transfer"
	"github.com/novaplan/novaplan/spec"
)

// A round may compare one range of a disk with the replica. It copies that range into a temporary file just before its
// instant. With the round's changes laid over it, that file has the range as it was at the instant, however busy the
// guest is. So has the replica once the changes are merged, and each host computes the checksum of its side.

const (
	// roundRange is what a background round compares, unless the disks need more to be done in time.
	roundRange = 2 << 30
	// moveRange is the most that a round of a migration compares, unless that is more than the disk's data.
	moveRange = 64 << 30
	// comparePause is how long background rounds compare nothing after a failure.
	comparePause = time.Hour
)

// rangeComparison is the range that a round compares.
type rangeComparison struct {
	hypervisor.Range
	disk  int       // the position in round.disks
	since time.Time // when the comparison of that disk has begun
	token string    // of the round's files
}

// comparisonTime returns the time to record for a comparison or a full copy that begins now. It satisfies the
// operation, even if the record's time is ahead of this clock.
func (rd *round) comparisonTime() time.Time {
	if rd.at.Before(rd.comparesSince) {
		return rd.comparesSince
	}
	return rd.at
}

// isDue reports whether the round should compare a range of a disk.
func (rd *round) isDue(d roundDisk) bool {
	switch {
	case d.isFull, d.walk != nil:
		return false
	case rd.scheduler == nil:
		return d.was.Compared.Before(rd.comparesSince)
	}
	return time.Since(rd.slot.compareFailed) >= comparePause && d.was.IsDueForComparison(rd.rules().ComparePeriod(), rd.at)
}

// planComparison chooses the range to compare, if any. A host takes part in one background comparison at a time, and
// no round waits for that turn. The result gives the turns back.
func (rd *round) planComparison(ctx context.Context) (release func()) {
	var turns []func()
	release = func() {
		for _, giveBack := range turns {
			giveBack()
		}
	}
	n := -1
	for i, d := range rd.disks {
		if rd.isDue(d) && (n < 0 || d.was.Compared.Before(rd.disks[n].was.Compared)) {
			n = i
		}
	}
	if n < 0 {
		return release
	}
	for _, host := range []spec.Address{rd.Instance.Host, rd.replica.Host} {
		if turn := rd.rounds.turns.TryLock(turnKey{from: host, compares: true}); turn != nil {
			turns = append(turns, turn)
		} else if rd.scheduler != nil {
			return release
		}
	}
	c := &rangeComparison{disk: n, since: rd.comparisonTime()}
	if was := rd.disks[n].was.Comparing; was.Offset > 0 && !was.Since.Before(rd.comparesSince) {
		c.since, c.Offset = was.Since, was.Offset
	}
	if length, err := rd.chooseLength(ctx, rd.disks[n], c.Offset); err != nil {
		rd.giveUpComparison(err)
	} else {
		c.Length, rd.comparison = length, c
	}
	return release
}

// chooseLength returns the length of a range whose copy takes at most half of the room that its pool can spare.
func (rd *round) chooseLength(ctx context.Context, d roundDisk, offset int64) (int64, error) {
	rest, length := d.Bytes-offset, int64(moveRange)
	if rules := rd.rules(); rd.scheduler != nil && rules != nil {
		var all int64
		for _, one := range rd.disks {
			all += one.Bytes
		}
		length = max(roundRange, all/int64(max(1, rules.ComparePeriod()/2/rules.Interval)))
	}
	h, err := rd.ClaimedHost(ctx, rd.Instance.Host)
	if err != nil {
		return 0, err
	}
	room, err := rd.measureRoom(ctx, h, poolOnHost{rd.Instance.Host, d.from.Pool}, min(rest, length))
	if err != nil {
		return 0, err
	}
	room.Purpose = forComparing
	most := (room.Spare() - withTables(d.toCopy)) / 2
	if rd.scheduler == nil && rest > min(length, most) { // A disk that is mostly holes needs only one round.
		open := func(p hypervisor.Pool) (hypervisor.Host, error) { return rd.StorageHost(ctx, rd.Instance.Host, p) }
		data, err := transfer.CopyBytes(ctx, open, rd.Instance, []state.Disk{d.Disk}, 0)
		if err != nil || data+withTables(rest)-rest <= min(length, most) {
			return rest, err
		}
	}
	length = min(length, max(0, most)) / hypervisor.PieceBytes * hypervisor.PieceBytes
	if length == 0 {
		return 0, room.CheckSpare(2*hypervisor.PieceBytes + withTables(d.toCopy))
	}
	return min(length, rest), nil
}

// giveUpComparison lets the round go on without it, because a fresh replica matters more.
func (rd *round) giveUpComparison(err error) {
	rd.comparison, rd.compareErr, rd.slot.compareFailed = nil, err, time.Now()
	rd.rounds.update(rd.Instance.UUID, func(s *roundSlot) { s.status.CompareError = err.Error() })
	rd.Log.Warn("the replica can't be compared with the disks now", "error", err)
}

// rangeRef returns the temporary file for the range.
func (rd *round) rangeRef(token string) disk.Ref {
	return rd.disks[rd.comparison.disk].from.Sibling(disk.ScratchName(rd.Instance.UUID, token, len(rd.disks)))
}

// copyRange copies the range that the round compares, if there is one. It fails only if the round can't go on.
func (rd *round) copyRange(ctx context.Context, h hypervisor.Host) error {
	c, next := rd.comparison, rd.replica.Next
	if c == nil {
		return nil
	}
	c.token = next.Token
	d, to := rd.disks[c.disk], rd.rangeRef(c.token)
	_, err := rd.create(ctx, to, d.Bytes)
	if err == nil {
		err = h.CopyRange(ctx, rd.Instance.UUID, hypervisor.RangeCopy{Path: d.from.Path(), To: to.Path(), Range: c.Range},
			next.Mark()+"-range",
			func(now hypervisor.JobProgress) { rd.ReportBytes("reading "+d.Name+" to compare it", now) })
	}
	if err == nil {
		return nil
	}
	rd.slot.swept = 0 // The range's mark may be left.
	if ctx.Err() != nil {
		rd.slot.compareFailed = time.Now() // It may be what has filled the pool.
		return err
	}
	if rd.giveUpComparison(err); hypervisor.IsUnanswered(err) {
		return err
	}
	return h.EndCopy(ctx, rd.Instance.UUID)
}

// compareRange has both hosts compute their checksums, and notes the result. A disk that differs is in doubt, so the
// next round copies it whole.
func (rd *round) compareRange(ctx context.Context) error {
	c, d := rd.comparison, rd.disks[rd.comparison.disk]
	if d.isFull { // The host has lost its mark after all.
		return nil
	}
	var doubt string
	err := rd.inTurn(ctx, turnKey{to: rd.replica.Host}, func(ctx context.Context) (err error) {
		doubt, err = rd.findDifference(ctx)
		return err
	})
	if ctx.Err() != nil || errors.Is(err, hostwork.ErrLost) {
		return cmp.Or(err, ctx.Err())
	} else if err != nil {
		rd.hasCopied = false // A copier may be left.
		rd.giveUpComparison(err)
		return nil
	}
	rd.rounds.update(rd.Instance.UUID, func(s *roundSlot) { s.status.CompareError = "" })
	if doubt != "" {
		rd.Warn(fmt.Sprintf("the replica of %s needs a full copy, because %s", rd.Instance.Address, doubt))
	}
	return rd.note(ctx, func(n *state.ReplicaNote) {
		copied := n.Copy.DiskOf(d.Path)
		copied.Comparing = state.ReplicaComparison{}
		switch {
		case doubt != "":
			copied.Doubt, copied.Differs = doubt, true
			n.Event = fmt.Sprintf("its replica needs a full copy, because %s; check the storage of both hosts", doubt)
		case c.End() < d.Bytes:
			copied.Comparing = state.ReplicaComparison{Since: c.since, Offset: c.End()}
		default:
			copied.Compared = c.since
		}
	})
}

// findDifference returns a clause if the replica's range differs from the guest's, or can't be read.
func (rd *round) findDifference(ctx context.Context) (string, error) {
	c, d := rd.comparison, rd.disks[rd.comparison.disk]
	summed := hypervisor.Summed{Range: c.Range}
	ours := hypervisor.RangeOfFiles{
		Path: rd.scratchRef(c.token, c.disk).Path(), Below: []string{rd.rangeRef(c.token).Path()}, Summed: summed,
	}
	theirs := hypervisor.RangeOfFiles{Path: rd.replica.Copy.DiskOf(d.Path).Base, Summed: summed}
	differing, originalErr, err := rd.compareFiles(ctx, d.Name, ours, theirs)
	file := theirs.Path + " on " + rd.HostName(rd.replica.Host)
	switch {
	case originalErr == nil && errors.Is(err, hypervisor.ErrUnreadable):
		return fmt.Sprintf("%s can't be read: %v", file, err), nil
	case originalErr != nil || err != nil || len(differing) == 0:
		return "", cmp.Or(originalErr, err)
	}
	return fmt.Sprintf("%s differs from the guest's disk in the %s from byte %d on", file, phrase.Bytes(c.Length),
		c.Offset), nil
}

// compareFiles returns the pieces in which files on the guest's host differ from some on that of the replica.
func (rd *round) compareFiles(
	ctx context.Context, name string, ours, theirs hypervisor.RangeOfFiles,
) (differing []hypervisor.Range, ourErr, theirErr error) {
	here, err := rd.ClaimedHost(ctx, rd.Instance.Host)
	if err != nil {
		return nil, err, nil
	}
	there, err := rd.ClaimedHost(ctx, rd.replica.Host)
	if err != nil {
		return nil, nil, err
	}
	var original []hypervisor.PieceSum
	var summing sync.WaitGroup
	copier, progress := rd.roundCopierUUID(), rd.TransferProgress("comparing "+name+" with its replica")
	summing.Go(func() { original, ourErr = here.SumRange(ctx, copier, ours, progress) })
	copied, theirErr := there.SumRange(ctx, copier, theirs, progress)
	summing.Wait()
	return hypervisor.DifferingPieces(original, copied), ourErr, theirErr
}
