package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/transfer"
	"github.com/novaplan/novaplan/spec"
)

// round brings a guest's replica up to date, in the background or as a part of an operation.
type round struct {
	hostwork.Guest
	use       Use
	rounds    *Rounds
	scheduler *scheduler // nil in an operation
	slot      *roundSlot
	replica   *state.Replica    // as the round has last read or noted it
	tops      map[string]string // see Work.CatchUp
	stall     *time.Timer       // see inTurn; Rounds.mu guards it

	at           time.Time // no later than the instant of the disks
	disks        []roundDisk
	isOff        bool // the guest had no QEMU when the round began
	hasCopied    bool // the round has made all its copies, so no copier is left anywhere
	droppedMarks []string

	// comparesSince, if set, has an operation's round compare a disk that hasn't been compared since then.
	comparesSince time.Time
	comparison    *rangeComparison // nil unless the round compares a range
	compareErr    error            // why it has given that up
}

// roundDisk is a disk of the guest in a round. Its Bytes are its real size.
type roundDisk struct {
	state.NamedDisk
	from    disk.Ref           // the file that the guest writes to
	was     *state.ReplicaDisk // its copy on the replica's host, or nil
	since   string             // the mark whose changes can be added to that copy, or ""
	isFull  bool               // the host doesn't know of such changes
	toCopy  int64              // about the most bytes that its copy can have; 0 if nothing has changed
	arrived string             // the path of the layer or the base that the round has filled, or ""
	walk    *state.ReplicaWalk // what has given it was and since, or nil

	allocated  int64 // by the file that the guest writes to
	layerBytes int64 // the length of its layer, once that is known
}

func (d roundDisk) isUnchanged() bool { return !d.isFull && d.toCopy == 0 && d.Bytes == d.was.Bytes }

func (rd *round) isUnchanged() bool {
	return !slices.ContainsFunc(rd.disks, func(d roundDisk) bool { return !d.isUnchanged() || d.walk != nil }) &&
		len(rd.disks) == len(rd.replica.Copy.Disks) // A volume that is left out by now must not stay with old data.
}

func (t *Rounds) newRound(g hostwork.Guest, use Use) *round {
	rd := &round{Guest: g, use: use, rounds: t, replica: g.Record.State().ReplicaOf(g.Instance)}
	t.update(g.Instance.UUID, func(s *roundSlot) { rd.slot = s })
	return rd
}

// run is the whole round. After a failure it removes what it has made, if the hosts answer.
func (rd *round) run(ctx context.Context) error {
	err := rd.cleanUp(ctx)
	if err != nil {
		return err
	}
	err = rd.advance(ctx)
	if ctx.Err() != nil || errors.Is(err, hostwork.ErrLost) {
		return err
	}
	rd.replica = rd.Record.State().ReplicaOf(rd.Instance)
	if rd.replica == nil {
		return err
	}
	if failure := rd.cleanUp(ctx); failure != nil {
		rd.Log.Debug("the files of a round stay until the next", "error", failure)
	}
	if err == nil && len(rd.slot.gone) > 0 && rd.scheduler != nil && !rd.scheduler.keepsOn {
		return rd.note(ctx, func(*state.ReplicaNote) {}) // The next controller wouldn't know that they are gone.
	}
	return err
}

// cleanUp ends a round that was abandoned, and deletes the spent files on the hosts that answer.
func (rd *round) cleanUp(ctx context.Context) error {
	if next := rd.replica.Next; next != nil && next.Token != rd.slot.unused {
		if !rd.isQuiet() {
			if err := rd.holdGuest(ctx, rd.endAbandonedReading); err != nil {
				return err
			}
		}
		if err := rd.note(ctx, rd.spendNext); err != nil {
			return err
		}
	}
	var hosts []spec.Address
	for _, f := range rd.undeleted(rd.replica.Spent) {
		isNeeded := f.Host == rd.Instance.Host || f.Host == rd.replica.Host
		if rd.scheduler != nil {
			isNeeded = rd.scheduler.whyUnusable(rd.Record.State(), f.Host) == ""
		}
		if isNeeded && !slices.Contains(hosts, f.Host) {
			hosts = append(hosts, f.Host)
		}
	}
	for _, host := range hosts {
		if err := rd.deleteSpent(ctx, host); err != nil && ctx.Err() == nil {
			rd.Log.Warn("files that a replica no longer needs stay for now", "host", string(host), "error", err)
		}
	}
	return nil
}

// spendNext gives up the names of the next round.
func (rd *round) spendNext(n *state.ReplicaNote) {
	if n.Next != nil && n.Next.Token != rd.slot.unused {
		n.Spent = append(n.Spent, rd.undeleted(n.Next.Files)...)
	}
	n.Next = nil
}

// advance takes the replica to the present instant.
func (rd *round) advance(ctx context.Context) error {
	if why := rd.Instance.WhyNoReplica(); why != "" {
		return fmt.Errorf("%w: %s", hostwork.ErrInvalid, why)
	}
	if rd.copyAtPartner() != nil {
		if err := rd.checkFiles(ctx); err != nil && !errors.Is(err, errReplicaBroken) {
			return err
		}
	}
	if rd.copyAtPartner() != nil {
		if err := rd.merge(ctx); err != nil {
			return err
		}
	}
	if err := rd.readGuest(ctx, rd.survey); err != nil {
		return err
	}
	if err := rd.walkDisks(ctx); err != nil {
		return err
	}
	defer rd.planComparison(ctx)()
	// With tops, a mark is spread over two files. The guest is about to leave its disks, so only the copy is trusted.
	if rd.tops == nil && rd.isUnchanged() && rd.comparison == nil {
		rd.slot.explained = false
		return rd.note(ctx, func(n *state.ReplicaNote) {
			n.Copy.At = rd.at
			if rd.isOff {
				rd.spendNext(n)
			}
		})
	}
	if err := rd.copyDisks(ctx); err != nil {
		return err
	}
	if err := rd.commitCopy(ctx); err != nil {
		return err
	}
	if err := rd.merge(ctx); err != nil || rd.comparison == nil {
		return err
	}
	return rd.compareRange(ctx)
}

// copyAtPartner returns the copy that the round can add to, or nil. After a new placement there is none.
func (rd *round) copyAtPartner() *state.ReplicaCopy {
	if c := rd.replica.Copy; c != nil && c.Host == rd.replica.Host {
		return c
	}
	return nil
}

// survey finds out what has to be copied of each disk.
func (rd *round) survey(ctx context.Context) error {
	if rd.scheduler != nil { // An operation sees to its layers itself.
		if err := rd.MergeLayers(ctx); errors.Is(err, hostwork.ErrFrozen) { // No round freezes its instance.
			return fmt.Errorf("%w; %s", err, advise.Resolve(rd.Address()))
		} else if err != nil {
			return err
		}
	}
	rd.at = time.Now().UTC()
	disks := rd.Instance.ReplicatedDisks()
	if rd.scheduler != nil {
		disks = rd.Record.State().KeptInReplica(rd.Instance)
	}
	for _, d := range disks {
		from := disk.At(rd.Instance.Host, rd.Instance.PoolOf(d.Disk), cmp.Or(rd.tops[d.Path], d.Path))
		was := rd.copyAtPartner().DiskOf(d.Path)
		if was != nil && was.Pool.Path != rd.Instance.PoolOf(d.Disk).Path {
			was = nil // A migration has taken the disk out of Nova's folder. The old copy stays until the new one is whole.
		}
		rd.disks = append(rd.disks, roundDisk{NamedDisk: d, from: from, was: was})
	}
	h, err := rd.checkDomain(ctx)
	if err != nil {
		return err
	}
	for i := range rd.disks {
		d := &rd.disks[i]
		v, err := rd.DescribeDisk(withoutScan(ctx), d.from, d.Disk)
		if err != nil {
			return err
		}
		d.Bytes, d.allocated = v.Bytes, v.Allocated
		if d.was != nil && d.was.Bytes <= d.Bytes && d.was.Doubt == "" {
			d.since = rd.replica.Copy.Mark
		}
	}
	if isIdle, err := rd.isStillIdle(ctx); isIdle || err != nil {
		return err
	}
	if err := rd.measure(ctx, h); err != nil {
		return err
	}
	return rd.rememberIfIdle(ctx)
}

// withoutScan lets a host describe a file without scanning its pool. The sizes are current all the same.
func withoutScan(ctx context.Context) context.Context { return hypervisor.WithMaxAge(ctx, time.Hour) }

// checkDomain returns the guest's host, and fails unless the domain there is the recorded one, on the recorded disks.
// Its generation may be lower than the record's, which a failed operation has raised.
func (rd *round) checkDomain(ctx context.Context) (hypervisor.Host, error) {
	h, err := rd.ClaimedHost(ctx, rd.Instance.Host)
	if err != nil {
		return nil, err
	}
	domain, err := h.GetDomain(ctx, rd.Instance.UUID)
	if err == nil {
		err = rd.CheckStamp(domain, rd.Instance.Generation, rd.Instance.Host)
	}
	if err == nil && rd.tops == nil {
		err = rd.CheckDisksInUse(ctx, rd.Instance.Host, &domain)
	}
	if err != nil {
		return nil, err
	}
	for _, d := range rd.disks {
		if !slices.Contains(domain.Disks, d.from.Path()) {
			return nil, fmt.Errorf("%w: domain %s on %s doesn't write to %s; `novaplan plan` shows how to go on",
				hostwork.ErrOtherDisks, domain.Name, rd.HostName(rd.Instance.Host), d.from.Path())
		}
	}
	if domain.Migrating || domain.Held || hostwork.IsInTransition(&domain) {
		return nil, fmt.Errorf("%w: libvirt is busy with domain %s", hypervisor.ErrState, domain.Name)
	}
	rd.isOff = !domain.Power.Active()
	return h, nil
}

// measure asks for the changes of the disks, and for the data of those whose changes are unknown.
func (rd *round) measure(ctx context.Context, h hypervisor.Host) (err error) {
	var marked []hypervisor.DiskCopy
	for _, d := range rd.disks {
		if d.since != "" {
			marked = append(marked, hypervisor.DiskCopy{Path: d.from.Path(), Since: d.since})
		}
	}
	var changes map[string]int64
	if len(marked) > 0 {
		if changes, err = rd.measureChanges(ctx, h, marked); err != nil {
			return err
		}
	}
	open := func(p hypervisor.Pool) (hypervisor.Host, error) { return rd.StorageHost(ctx, rd.Instance.Host, p) }
	for i := range rd.disks {
		d := &rd.disks[i]
		bytes, isKnown := changes[d.from.Path()]
		d.isFull = !isKnown
		if isKnown { // A guest that trims its file systems marks all their free space, which takes only tables to copy.
			d.toCopy = min(bytes, d.allocated+withTables(bytes)-bytes)
			continue
		}
		file := d.Disk
		file.Path = d.from.Path()
		d.toCopy, err = transfer.CopyBytes(ctx, open, rd.Instance, []state.Disk{file}, 0)
		if err != nil {
			return err
		}
	}
	return nil
}

// measureChanges needs a copier if the guest is off. If libvirt crashes, that stays and keeps the disks locked, so
// it counts as a reading, although the record names no round yet.
func (rd *round) measureChanges(
	ctx context.Context, h hypervisor.Host, marked []hypervisor.DiskCopy,
) (changes map[string]int64, err error) {
	if rd.isOff {
		if err := rd.beginReading(ctx); err != nil {
			return nil, err
		}
		defer func() { rd.endReading(ctx, err) }()
	}
	return h.MeasureChanges(ctx, hypervisor.OfDomain(rd.Instance.UUID), marked)
}

// fingerprintGuest returns a text that stays the same while nothing writes to the guest's disks, and the replica keeps
// its mark. The bitmaps of a guest that is off can be read only by a copier, which this saves.
func (rd *round) fingerprintGuest(ctx context.Context) (string, error) {
	var all []string
	for _, d := range rd.disks {
		fingerprint, err := rd.Fingerprint(ctx, d.from)
		if err != nil {
			return "", err
		}
		all = append(all, d.since, fingerprint)
	}
	return strings.Join(all, " "), nil
}

// isStillIdle reports whether the guest has been off since a round found its disks unchanged. An operation doesn't rely
// on that.
func (rd *round) isStillIdle(ctx context.Context) (bool, error) {
	if !rd.isOff || rd.slot.idle == "" || rd.scheduler == nil {
		return false, nil
	}
	now, err := rd.fingerprintGuest(ctx)
	return now == rd.slot.idle, err
}

// rememberIfIdle prepares isStillIdle.
func (rd *round) rememberIfIdle(ctx context.Context) error {
	rd.slot.idle = ""
	if !rd.isOff || !rd.isUnchanged() {
		return nil
	}
	idle, err := rd.fingerprintGuest(ctx)
	if err == nil {
		_, err = rd.checkDomain(ctx)
	}
	if err == nil && rd.isOff {
		rd.slot.idle = idle
	}
	return err
}

// commitCopy makes the files that have arrived a part of the replica, for all disks at once.
func (rd *round) commitCopy(ctx context.Context) error {
	rd.DoubtClaims()
	if rd.copyAtPartner() != nil { // The copy may have taken hours, and a layer hides the fingerprint of its base.
		if err := rd.checkFiles(ctx); err != nil {
			return err
		}
	}
	now := &state.ReplicaCopy{Host: rd.replica.Host, At: rd.at, Mark: rd.replica.Next.Mark()}
	var recopied []string
	for _, d := range rd.disks {
		copied, err := rd.describeCopy(ctx, d)
		if err = cmp.Or(err, rd.checkWalkedFile(ctx, d.walk)); err != nil {
			return err
		}
		now.Disks = append(now.Disks, copied)
		if d.was != nil && copied.Base != d.was.Base && d.was.Doubt == "" { // The history has told of a doubt.
			recopied = append(recopied, d.Name)
		}
	}
	err := rd.note(ctx, func(n *state.ReplicaNote) {
		n.Lost = doubtedFiles(n.Copy) // Somebody may miss what they have written there, or the guest's disk may be the bad one.
		old := slices.DeleteFunc(n.Copy.Files(), func(f state.ReplicaFile) bool {
			return hasFile(now, f) || slices.Contains(n.Lost, f)
		})
		slices.Reverse(old) // A layer may name its base as its backing file, and so has to go first.
		scratch := slices.DeleteFunc(rd.undeleted(n.Next.Files), func(f state.ReplicaFile) bool {
			return f.Host != rd.Instance.Host
		})
		if len(recopied) > 0 && !rd.slot.explained {
			n.Event = "its replica got a full copy of " + phrase.Join(recopied, "and") + ", because " + whyRecopied(n.Copy)
		}
		n.Copy, n.Next, n.Spent = now, nil, slices.Concat(n.Spent, old, scratch)
		spendWalks(n, func(state.ReplicaWalk) bool { return true })
	})
	if err == nil {
		rd.slot.explained = len(recopied) > 0
	}
	return err
}

// hasFile reports whether a copy has a file, however each describes its pool.
func hasFile(c *state.ReplicaCopy, f state.ReplicaFile) bool {
	return slices.ContainsFunc(c.Files(), func(own state.ReplicaFile) bool { return own.Host == f.Host && own.Path == f.Path })
}

// whyRecopied returns why a copy couldn't be added to.
func whyRecopied(c *state.ReplicaCopy) string {
	if c.Mark == "" {
		return "an operation had given the guest disks without a bitmap of their changes"
	}
	return "the bitmap of the changes was lost, as it is when a guest's process or its host crashes"
}

// describeCopy returns what the replica has of a disk once the round is noted.
func (rd *round) describeCopy(ctx context.Context, d roundDisk) (copied state.ReplicaDisk, err error) {
	if d.arrived == "" {
		return *d.was, nil
	}
	copied = state.ReplicaDisk{Of: d.Path, Pool: rd.Instance.PoolOf(d.Disk), Base: d.arrived, Bytes: d.Bytes}
	if !d.isFull {
		copied.Base, copied.Layer = d.was.Base, d.arrived
		copied.Compared, copied.Comparing = d.was.Compared, d.was.Comparing
	} else { // The file was verified when it arrived.
		copied.Compared = rd.comparisonTime()
	}
	copied.Fingerprint, err = rd.fingerprintTop(ctx, rd.replica.Host, copied)
	return copied, err
}

// announceFullCopy tells the user of an operation why it takes long.
func (rd *round) announceFullCopy(d roundDisk) {
	rd.rounds.update(rd.Instance.UUID, func(s *roundSlot) { s.status.Full = rd.scheduler != nil })
	rd.Report(planner.Progress{Step: state.StepNote, Message: fmt.Sprintf(
		"the replica needs a full copy of %s, with %s", d.Name, phrase.RoughBytes(d.toCopy))})
}
