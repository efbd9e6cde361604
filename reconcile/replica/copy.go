package replica

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/timed"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/reconcile/transfer"
	"github.com/novaplan/novaplan/spec"
)

// Files of up to tinyLayer go through the controller, which costs less than copiers. After a send from host to host has
// failed, so do those of up to smallLayer for relayPeriod.
const (
	tinyLayer   = 1 << 20
	smallLayer  = 16 << 20
	relayPeriod = time.Hour
)

// errMarkLost means that a disk had to be copied whole although its changes had just been measured.
var errMarkLost = errors.New("a bitmap of the guest's changes was lost during the round")

// copyDisks fills a layer or a new base for each disk that has changed.
func (rd *round) copyDisks(ctx context.Context) error {
	for _, d := range rd.disks {
		if d.isFull {
			rd.announceFullCopy(d)
		}
	}
	release, err := rd.takeLongTurns(ctx)
	if err != nil {
		return err
	}
	defer release()
	partner, err := rd.ClaimedHost(ctx, rd.replica.Host)
	if err != nil {
		return err
	}
	there, err := rd.findRoom(ctx, rd.replica.Host, forReplica)
	if err != nil {
		return err
	}
	here, err := rd.findRoom(ctx, rd.Instance.Host, forReading)
	fitsBeside := err == nil
	if !fitsBeside && !errors.As(err, new(hostwork.RoomError)) {
		return err
	}
	if !fitsBeside && rd.comparison != nil {
		rd.giveUpComparison(err)
	}
	if err := rd.reserveNames(ctx); err != nil {
		return err
	}
	err = hostwork.WhilePoolsLast(ctx, partner, there, func(ctx context.Context) error {
		if fitsBeside {
			return rd.copyAndSend(ctx, partner, here)
		}
		return rd.stream(ctx, partner, here)
	})
	if err != nil {
		return err
	}
	rd.hasCopied = true
	if rd.comparison == nil { // Otherwise they are deleted as spent files.
		rd.deleteScratch(ctx)
	}
	return nil
}

// takeLongTurns lets the full copies of a round wait for those of others, if they are large.
func (rd *round) takeLongTurns(ctx context.Context) (release func(), err error) {
	var full int64
	for _, d := range rd.disks {
		if d.isFull {
			full += d.toCopy
		}
	}
	if full < longCopy {
		return func() {}, nil
	}
	from, err := rd.takeTurn(ctx, turnKey{from: rd.Instance.Host, isLong: true})
	if err != nil {
		return nil, err
	}
	to, err := rd.takeTurn(ctx, turnKey{to: rd.replica.Host, isLong: true})
	if err != nil {
		from()
		return nil, err
	}
	rd.rounds.update(rd.Instance.UUID, func(s *roundSlot) { s.workingSince = time.Now() })
	return func() { to(); from() }, nil
}

func (rd *round) scratchRef(token string, n int) disk.Ref {
	return rd.disks[n].from.Sibling(disk.ScratchName(rd.Instance.UUID, token, n))
}

func (rd *round) layerRef(token string, n int) disk.Ref {
	return disk.Named(rd.replica.Host, rd.disks[n].from.Pool, disk.LayerName(rd.Instance.UUID, token, n))
}

// targetRef returns the file that gets the copy of the n-th disk: a layer, or a base that can become the guest's disk.
func (rd *round) targetRef(token string, n int) disk.Ref {
	at := rd.layerRef(token, n)
	if rd.disks[n].isFull {
		names := journal.Journal{Instance: rd.Instance}
		return at.Sibling(names.RestoredName(rd.disks[n].NamedDisk, token, disk.CopyFormat))
	}
	return at
}

func replicaFile(at disk.Ref) state.ReplicaFile {
	return state.ReplicaFile{Host: at.Host, Pool: at.RecordedPool(), Path: at.Path()}
}

// nameRound returns the files that a round with a token may make.
func (rd *round) nameRound(token string) *state.ReplicaRound {
	next := &state.ReplicaRound{Token: token}
	for n, d := range rd.disks {
		next.Files = append(next.Files, replicaFile(rd.scratchRef(token, n)), replicaFile(rd.layerRef(token, n)))
		if d.isFull && d.arrived == "" {
			next.Files = append(next.Files, replicaFile(rd.targetRef(token, n)))
		}
	}
	if rd.comparison != nil && !rd.hasCopied {
		next.Files = append(next.Files, replicaFile(rd.rangeRef(token)))
	}
	return next
}

// reserveNames makes sure that the record has the names of the round's files. Usually the last round has noted them.
func (rd *round) reserveNames(ctx context.Context) error {
	if next := rd.replica.Next; next != nil && slices.Equal(next.Files, rd.nameRound(next.Token).Files) {
		return nil
	}
	if rd.replica.Next == nil {
		rd.slot.unused = hostwork.NewToken()
	}
	return rd.note(ctx, func(n *state.ReplicaNote) { n.Next = rd.nameRound(rd.slot.unused) })
}

// create makes an empty file of the round, for a disk of that many bytes.
func (rd *round) create(ctx context.Context, at disk.Ref, bytes int64) (hypervisor.Volume, error) {
	h, err := rd.StorageHost(ctx, at.Host, at.Pool)
	if err != nil {
		return hypervisor.Volume{}, err
	}
	return at.CreateUnique(ctx, h, disk.CopyFormat, bytes)
}

// readFunc reads disks through the guest's host, and sets a mark.
type readFunc func(ctx context.Context, h hypervisor.Host, copies []hypervisor.DiskCopy, mark string) error

// whileReading holds the guest while it drops the spent marks and calls fn, which may use the names of the round.
func (rd *round) whileReading(ctx context.Context, fn func(context.Context, hypervisor.Host) error) error {
	err := rd.readGuest(ctx, func(ctx context.Context) (err error) {
		h, err := rd.checkDomain(ctx)
		if err == nil {
			err = rd.beginReading(ctx)
		}
		if err != nil {
			return err
		}
		defer func() { rd.endReading(ctx, err) }()
		if err := rd.dropSpentMarks(ctx, h); err != nil {
			return err
		}
		rd.slot.unused = ""
		if rd.tops == nil { // The disks below layers keep their marks.
			rd.droppedMarks = rd.replica.SpentMarks
		}
		return fn(ctx, h)
	})
	if err == nil {
		rd.rounds.update(rd.Instance.UUID, func(s *roundSlot) { s.gaveWay = false })
	}
	return err
}

// read creates the temporary files, and calls fn. It returns those files as they were while empty.
func (rd *round) read(ctx context.Context, rooms []hostwork.Room, fn readFunc) (empty []hypervisor.Volume, err error) {
	next := rd.replica.Next
	rules := rd.rules()
	err = rd.whileReading(ctx, func(ctx context.Context, h hypervisor.Host) error {
		var copies []hypervisor.DiskCopy
		for n, d := range rd.disks {
			v, err := rd.create(ctx, rd.scratchRef(next.Token, n), d.Bytes)
			if err != nil {
				return err
			}
			empty = append(empty, v)
			copies = append(copies, hypervisor.DiskCopy{
				Path: d.from.Path(), To: rd.scratchRef(next.Token, n).Path(), Since: d.since,
				NoQuiesce: rules == nil || !rules.Quiesce,
			})
		}
		job := hostwork.Copy{Owner: rd.Instance.UUID, Rooms: rooms, HoldsGuest: !rd.isOff}
		return hostwork.WhileRoomLasts(ctx, h, job, func(ctx context.Context) error {
			if err := rd.copyRange(ctx, h); err != nil {
				return err
			}
			rd.at = time.Now().UTC()
			return fn(ctx, h, copies, next.Mark())
		})
	})
	return empty, err
}

// rules returns the guest's replica block, or nil.
func (rd *round) rules() *spec.Replica {
	if block := rd.Record.State().Desired.Index.Instances[rd.Instance.Address]; block != nil {
		return block.Replica
	}
	return nil
}

// dropSpentMarks removes the marks of earlier rounds. A disk that needs a full copy may also have some that the record
// doesn't know of, because it has been another guest's, or in the trash, or the record is new. So may one that was the
// replica during an interrupted move, which is why each generation of the guest is searched once.
func (rd *round) dropSpentMarks(ctx context.Context, h hypervisor.Host) error {
	marks := rd.replica.SpentMarks
	needsFullCopy := slices.ContainsFunc(rd.disks, func(d roundDisk) bool { return d.isFull })
	searches := rd.tops == nil && (rd.slot.swept != rd.Instance.Generation || needsFullCopy)
	if searches {
		found, err := h.ListMarks(ctx, hypervisor.OfDomain(rd.Instance.UUID))
		if err != nil {
			return err
		}
		known := slices.Concat(rd.replica.LiveMarks(), marks)
		marks = slices.Concat(marks, slices.DeleteFunc(found, func(mark string) bool {
			return !strings.HasPrefix(mark, (&state.ReplicaRound{}).Mark()) || slices.Contains(known, mark)
		}))
	}
	if len(marks) > 0 {
		if err := h.DropMarks(ctx, hypervisor.OfDomain(rd.Instance.UUID), marks); err != nil {
			return err
		}
	}
	if searches {
		rd.slot.swept = rd.Instance.Generation
	}
	return nil
}

// beginReading notes that the guest may get a block job or a copier. For a guest that is off, it first ends the copier
// that an earlier controller may have left, even one that the record knows nothing of.
func (rd *round) beginReading(ctx context.Context) error {
	if rd.isOff {
		if err := rd.endAbandonedReading(ctx); err != nil {
			return err
		}
	}
	rd.rounds.update(rd.Instance.UUID, func(s *roundSlot) { s.isQuiet = false })
	return nil
}

// endReading leaves the guest without a block job. An operation that has interrupted the round sees to that itself.
func (rd *round) endReading(ctx context.Context, result error) {
	if result == nil {
		rd.rounds.update(rd.Instance.UUID, func(s *roundSlot) { s.isQuiet = true })
		return
	}
	if errors.Is(context.Cause(ctx), errGuestNeeded) {
		return
	}
	if err := rd.endAbandonedReading(context.WithoutCancel(ctx)); err != nil {
		rd.Log.Debug("the reading of the disks is ended later", "error", err)
	}
}

// copyAndSend has the host copy the disks into temporary files, lets the guest go, and sends those.
func (rd *round) copyAndSend(ctx context.Context, partner hypervisor.Host, rooms []hostwork.Room) error {
	var done hypervisor.Copied
	empty, err := rd.read(ctx, rooms,
		func(ctx context.Context, h hypervisor.Host, copies []hypervisor.DiskCopy, mark string) (err error) {
			guest := hypervisor.OfDomain(rd.Instance.UUID)
			done, err = h.BackUpDisks(ctx, guest, copies, mark, func(now hypervisor.JobProgress) {
				rd.ReportBytes("reading its disks", now)
			})
			return err
		})
	if err == nil {
		rd.warnIfUnfrozen(done)
		err = rd.noteIncremental(done)
	}
	if err != nil {
		return err
	}
	h, err := rd.Host(ctx, rd.Instance.Host)
	if err != nil {
		return err
	}
	sendAll := func(ctx context.Context) error {
		for n := range rd.disks {
			if err := rd.send(ctx, partner, n, empty[n]); err != nil {
				return err
			}
		}
		return nil
	}
	return hostwork.WhilePoolsLast(ctx, h, rooms, func(ctx context.Context) error { // The guests there may need the room.
		return rd.inTurn(ctx, turnKey{from: rd.Instance.Host, to: rd.replica.Host}, sendAll)
	})
}

// warnIfUnfrozen warns of the first of a series of rounds for which quiesce had no effect.
func (rd *round) warnIfUnfrozen(done hypervisor.Copied) {
	rules, wasUnfrozen := rd.rules(), rd.slot.unfrozen
	rd.slot.unfrozen = rules != nil && rules.Quiesce && !rd.isOff && !done.Quiesced
	if rd.slot.unfrozen && !wasUnfrozen {
		rd.Warn(fmt.Sprintf("the replica of %s is like disks after a power cut, although its block says quiesce: "+
			"no agent in the guest has frozen its file systems", rd.Instance.Address))
	}
}

// noteIncremental notes which copies have only changes. A host may find a mark although it can't measure it.
func (rd *round) noteIncremental(done hypervisor.Copied) error {
	for n, isIncremental := range done.Incremental {
		if !isIncremental && !rd.disks[n].isFull {
			return errMarkLost
		}
		rd.disks[n].isFull = !isIncremental
	}
	return nil
}

// send sends the temporary copy of the n-th disk, unless it is still empty.
func (rd *round) send(ctx context.Context, partner hypervisor.Host, n int, empty hypervisor.Volume) error {
	d, token := &rd.disks[n], rd.replica.Next.Token
	from, to := rd.scratchRef(token, n), rd.targetRef(token, n)
	v, err := rd.ReadFile(withoutScan(ctx), from)
	if err != nil || d.isUnchanged() && v.FileBytes > 0 && v.FileBytes == empty.FileBytes {
		return err
	}
	bytes := max(v.FileBytes, v.Allocated)
	if err := rd.checkRoomForLayer(ctx, partner, n, to, bytes); err != nil {
		return err
	}
	if err = rd.sendFile(ctx, d, from, to, v); err == nil {
		d.arrived = to.Path()
	}
	return err
}

// sendFile sends v, a temporary copy of a disk, into a new file.
func (rd *round) sendFile(ctx context.Context, d *roundDisk, from, to disk.Ref, v hypervisor.Volume) error {
	bytes := max(v.FileBytes, v.Allocated)
	rd.TransferProgress("sending "+d.Name)(0, v.FileBytes)
	v.Format = disk.CopyFormat
	source := transfer.Volume(from, v)
	source.Name = d.Name
	isSmall := bytes <= tinyLayer || bytes <= smallLayer && time.Since(rd.slot.sendFailed) < relayPeriod
	return rd.roundTransfers(ctx).Run(ctx, transfer.Request{
		From: source, To: to, Format: disk.CopyFormat, Exact: true, Small: isSmall,
		Create: func(ctx context.Context, at disk.Ref, _ hypervisor.Volume) error {
			_, err := rd.create(ctx, at, d.Bytes)
			return err
		},
	})
}

// deleteScratch deletes the temporary files. Those that stay are noted as spent.
func (rd *round) deleteScratch(ctx context.Context) {
	for n := range rd.disks {
		if rd.deleteReplicaFile(ctx, replicaFile(rd.scratchRef(rd.replica.Next.Token, n))) != nil {
			return
		}
	}
}

// roundTransfers returns what makes the round's copies. They commit no steps: the replica names their files, and their
// copiers always have the same UUID. They need no temporary files, because their sources have no backing files.
func (rd *round) roundTransfers(ctx context.Context) *transfer.Env {
	e := rd.Transfers()
	e.Create = func(_ context.Context, at disk.Ref, _ hypervisor.Volume) error {
		return fmt.Errorf("%w: the replica doesn't name %s, so no round would delete it", hostwork.ErrInvalid, at.Path())
	}
	e.Commit, e.Steps = func(context.Context, string) error { return nil }, func(...string) []string { return nil }
	e.Copier, e.CallerEndsCopiers, e.NoSamples = rd.roundCopierUUID(), true, true
	e.Routes = roundRoutes{e.Routes, rd.slot}
	e.Pace = backup.Pace(ctx, io.Discard, func() int64 {
		return int64(rd.Record.State().Desired.Spec.Migration.BandwidthMiBps) << 20
	})
	return e
}

// roundRoutes remembers when a send has failed.
type roundRoutes struct {
	transfer.Routes
	slot *roundSlot
}

func (routes roundRoutes) Forget(from, to spec.Address) {
	routes.slot.sendFailed = time.Now()
	routes.Routes.Forget(from, to)
}

// roundCopierUUID differs from the guest's, so that an operation on the guest ends no sending and no merge.
func (rd *round) roundCopierUUID() string {
	return state.InstanceUUID(rd.Cluster, spec.Address("replica "+rd.Instance.UUID), 0)
}

// stream sends the disks through the controller while they are read, and so holds the guest until they have arrived.
// The temporary files get only the blocks that the guest overwrites meanwhile.
func (rd *round) stream(ctx context.Context, partner hypervisor.Host, rooms []hostwork.Room) error {
	rd.Warn(hostwork.NoRoomBeside.Warning("the replica of " + string(rd.Instance.Address)))
	if !rd.isOff {
		var disks []state.Disk
		for _, d := range rd.disks {
			disks = append(disks, d.Disk)
		}
		rd.WarnIfCramped(ctx, rooms, disks)
	}
	token := rd.replica.Next.Token
	_, err := rd.read(ctx, rooms,
		func(ctx context.Context, h hypervisor.Host, copies []hypervisor.DiskCopy, mark string) error {
			for n, d := range rd.disks {
				if _, err := rd.create(ctx, rd.targetRef(token, n), d.Bytes); err != nil {
					return err
				}
			}
			done, err := timed.UntilAborted(ctx, func(ctx context.Context) (hypervisor.Copied, error) {
				return h.StreamDisks(ctx, hypervisor.OfDomain(rd.Instance.UUID), rd.streamsTo(ctx, partner, copies), mark)
			})
			if err != nil {
				return err
			}
			rd.warnIfUnfrozen(done)
			return rd.noteIncremental(done)
		})
	if err != nil {
		return err
	}
	for n := range rd.disks {
		rd.disks[n].arrived = rd.targetRef(token, n).Path()
	}
	return nil
}

// streamsTo returns the streams that fill the round's targets.
func (rd *round) streamsTo(
	ctx context.Context, partner hypervisor.Host, copies []hypervisor.DiskCopy,
) (streams []hypervisor.DiskStream) {
	for n, d := range rd.disks {
		if d.isFull { // Its target is named as a base.
			copies[n].Since = ""
		}
		to, transfers := rd.targetRef(rd.replica.Next.Token, n), rd.roundTransfers(ctx)
		streams = append(streams, hypervisor.DiskStream{
			DiskCopy: copies[n], Bytes: d.Bytes,
			Scanned: func(offset int64) { rd.TransferProgress("scanning "+d.Name)(offset, d.Bytes) },
			Save: func(file hypervisor.Part, write func(io.Writer) error) error {
				if err := rd.checkRoomForLayer(ctx, partner, n, to, file.Length); err != nil {
					return err
				}
				return transfers.Receive(ctx, partner, to, d.Name, file.Length, write)
			},
		})
	}
	return streams
}
