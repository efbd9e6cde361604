package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/reconcile/transfer"
)

// moveSnapshotSteps copy a snapshot to other pools. Its old files stay as they are until the record has the new ones.
func moveSnapshotSteps() []Step {
	return []Step{
		{Name: "copy", Does: "Check the room, and copy the files. A base stays an overlay if the pool has its image, or " +
			"the snapshot that it stands on.", Is: arePartsMoved, Do: copyMovedParts, Undo: retireFiles},
		{Name: "verify", Does: "Check what the bases stand on, and seal them. Record the checksums of other files.",
			Is: movesNoPart, Do: verifyMovedParts},
		{Name: "label", Does: "Write the label that identifies the snapshot if the record is lost.", Is: movesNoPart,
			Do: func(ctx context.Context, r *Runner) error { return r.labelMoved(ctx, r.snapshot) }, Undo: restoreOldLabel},
	}
}

func movesNoPart(_ context.Context, r *Runner) (bool, error) {
	return len(r.op.Move.Moving(r.op.To)) == 0, nil
}

func arePartsMoved(ctx context.Context, r *Runner) (bool, error) {
	if none, _ := movesNoPart(ctx, r); none {
		return true, nil
	}
	return arePartsTaken(ctx, r)
}

func copyMovedParts(ctx context.Context, r *Runner) error {
	if err := retireFiles(ctx, r); err != nil {
		return err
	}
	if err := r.beginAttempt(ctx); err != nil {
		return err
	}
	for _, p := range r.journal().MovedParts(r.lastAttempt()) {
		if err := r.copyMovedPart(ctx, p); err != nil {
			return fmt.Errorf("%s: %w", p.Of.Name, err)
		}
	}
	return r.commitStep(ctx, journal.StepCopied+r.lastAttempt())
}

func (r *Runner) copyMovedPart(ctx context.Context, p journal.MovedPart) (err error) {
	s := r.op.Move.Snapshot
	req := transfer.Request{To: p.To, Format: p.Copy().Format, Create: r.createLike, Exact: !p.IsBase()}
	from := snapshotSource(s, p.SnapshotPart).Files[0]
	if p.Pool.Shared {
		from.At.Host = p.To.Host
	}
	r.backing = Image{}
	if p.StaysBase {
		from.At, from.Volume, err = r.readBase(ctx, s, p.SnapshotPart, p.To)
		if err == nil {
			r.backing, err = r.provideBackingOf(ctx, from, p)
		}
		if err != nil {
			return err
		}
		// The files below the copy may lack their share of a mark, which would then pass for whole.
		req.Exact, req.Backing, req.DropsMarks = r.backing.Path != "", r.backing.Path, true
	}
	if err := r.checkRoomForPart(ctx, from, p, req.Exact); err != nil {
		return err
	}
	return r.copySnapshotPart(ctx, s, p.SnapshotPart, req)
}

// provideBackingOf returns a file in the pool of a base's copy that has the content of what the base stands on. It
// returns the zero Image if there is none.
func (r *Runner) provideBackingOf(ctx context.Context, base transfer.File, p journal.MovedPart) (Image, error) {
	if base.BackingPath == "" {
		return Image{}, nil
	}
	source, err := r.storageHostFor(ctx, base.At.Host, base.At.Pool)
	if err != nil {
		return Image{}, err
	}
	below := transfer.File{At: base.At.Backing(base.Volume)}
	if disk.StandsOnBase(base.Volume) || p.Disk.Owner != "" { // An adopted guest stands on none of our images.
		all, err := source.SelectVolumes(ctx, base.At.Pool, hypervisor.NamesOnly)
		if err != nil {
			return Image{}, err
		}
		return r.findMovedBase(ctx, disk.SealsOf(below.At, all), p)
	}
	below.Volume, err = below.At.Get(ctx, source)
	if err != nil {
		return Image{}, fmt.Errorf("backing file of %s: %w", base.At.Name, err)
	}
	got, err := r.cacheImageBeside(ctx, source, below, p.To)
	if isAnyOf(err, hypervisor.ErrUnsupported, ErrImage) {
		return Image{}, nil
	}
	return got, err
}

// cacheImageBeside returns the copy that the pool of a file has of an image on another host, and makes it if necessary.
func (r *Runner) cacheImageBeside(ctx context.Context, source hypervisor.Host, image transfer.File, at disk.Ref) (Image, error) {
	dest, err := r.storageHostFor(ctx, at.Host, at.Pool)
	if err != nil {
		return Image{}, err
	}
	if digest, owner := disk.KeyOf(image.At.Name); digest != "" {
		got, err := r.env.Images.Find(ctx, dest, at.Pool, digest+owner, image.Format)
		if !errors.Is(err, hypervisor.ErrNotFound) {
			return got, err
		}
	}
	file, err := transfer.ReadAsImage(ctx, source, image, r.reporter().TransferProgress("reading "+image.At.Name))
	if err != nil {
		return Image{}, err
	}
	file.Of = r.op.Subject()
	return r.env.Images.EnsureFile(ctx, dest, at.Pool, file, r.reporter().TransferProgress("copying "+image.At.Name))
}

// findMovedBase returns the base in the pool of a part's copy that holds the same disk, as of the snapshot with one of
// some seals.
func (r *Runner) findMovedBase(ctx context.Context, seals []string, p journal.MovedPart) (Image, error) {
	for _, s := range r.env.Record.State().Snapshots.All() {
		for _, other := range s.Parts {
			if !slices.Contains(seals, other.Seal) || other.Of.Volume == "" && other.Of.Name != p.Of.Name ||
				!other.Returns(s, p.Disk.OwnerUUID(), p.To.Host, p.To.RecordedPool()) {
				continue
			}
			at, v, err := r.readBase(ctx, s, other, p.To)
			if errors.Is(err, ErrInvalid) {
				continue
			}
			return Image{Path: at.Path(), Format: other.Disk.Format, Bytes: v.Bytes}, err
		}
	}
	return Image{}, nil
}

// checkRoomForPart fails if the copy of a part doesn't fit. An exact one of a file takes what that does.
func (r *Runner) checkRoomForPart(ctx context.Context, from transfer.File, p journal.MovedPart, isExact bool) error {
	h, err := r.claimedHost(ctx, p.To.Host)
	if err != nil {
		return err
	}
	pool, err := h.EnsurePool(ctx, p.To.Pool)
	if err != nil {
		return err
	}
	needed, free := p.Disk.Bytes, transfer.RoomForData(r.env.Record.State(), p.To.Pool, pool)
	switch {
	case !disk.TraitsOf(p.To.Pool).Thin || needed <= free:
	case isExact && disk.AreFiles(from.At.Pool, p.To.Pool):
		needed = from.Allocated
	default:
		holder := p.Disk
		holder.Path, _, _ = state.CutSnapshot(holder.Path)
		open := func(p hypervisor.Pool) (hypervisor.Host, error) { return r.storageHostFor(ctx, from.At.Host, p) }
		needed, err = transfer.CopyBytes(ctx, open, &state.Instance{Host: from.At.Host, Pool: p.Pool}, []state.Disk{holder}, free)
	}
	if err != nil || needed <= free {
		return err
	}
	return fmt.Errorf("%w: %w: it takes %d MiB, and %s on %s has %d left", ErrInvalid, hypervisor.ErrNoSpace,
		needed/mib, p.To.Pool.Path, r.hostName(p.To.Host), free/mib)
}

func verifyMovedParts(ctx context.Context, r *Runner) error {
	s := *r.op.Move.Snapshot
	parts := slices.Clone(s.AllParts())
	for _, p := range r.journal().MovedParts(r.lastAttempt()) {
		moved := &parts[p.Position]
		moved.Pool, moved.Disk, moved.LastUse = p.To.RecordedPool(), p.Copy(), time.Time{}
		if err := r.verifyMovedPart(ctx, p, moved); err != nil {
			return fmt.Errorf("%s: %w", p.Of.Name, err)
		}
	}
	r.snapshot = s.WithParts(r.op.To, parts)
	return nil
}

func (r *Runner) verifyMovedPart(ctx context.Context, p journal.MovedPart, moved *state.SnapshotPart) error {
	if !p.StaysBase {
		moved.First, moved.Seal, moved.Used = p.Key(), "", 0
		if p.Pool.Traits().Files && disk.AreFiles(p.To.Pool) && strings.HasPrefix(p.Of.Digest, state.PieceDigestPrefix) {
			return nil // The copy was compared with that checksum.
		}
		read, err := r.verifyCopy(ctx, p.To, moved.Disk, transfer.Pieces)
		moved.Of.Digest, moved.Of.FileBytes = read.Digest, read.FileBytes
		if err != nil || disk.TraitsOf(p.To.Pool).Grows {
			return err
		}
		v, err := r.readFile(ctx, p.To) // A logical volume is larger than was asked for.
		moved.Disk.Bytes = v.Bytes
		return err
	}
	h, err := r.storageHostFor(ctx, p.To.Host, p.To.Pool)
	if err != nil {
		return err
	}
	v, err := p.To.Get(ctx, h)
	if err == nil && v.BackingPath != "" { // The gate can't see what a file stands on while that is being written.
		_, err = p.To.Backing(v).Get(ctx, h)
	}
	if err == nil {
		err = r.checkChain(ctx, r.op.Subject(), p.To, v)
	}
	if err != nil {
		return err
	}
	moved.Used = v.Allocated
	return disk.WriteSeal(ctx, h, p.To, p.Seal)
}

func (r *Runner) labelMoved(ctx context.Context, s *state.DiskSnapshot) error {
	h, err := r.storageHostFor(ctx, r.op.To, disk.HostPool(s.Pool))
	if err != nil {
		return err
	}
	return SnapshotLabel(r.env.Record.State(), s).Write(ctx, h, disk.HostPool(s.Pool))
}

// restoreOldLabel undoes the label of a snapshot, if that belongs to a part that doesn't move.
func restoreOldLabel(ctx context.Context, r *Runner) error {
	s, ok := r.env.Record.State().Snapshots.Get(string(r.op.Subject()))
	if !ok || !s.HasFilesOf(r.op.Move.Snapshot) || len(r.journal().Attempts()) == 0 ||
		slices.ContainsFunc(r.journal().MovedParts(r.lastAttempt()), func(p journal.MovedPart) bool {
			return p.Disk.Path == s.Disk.Path
		}) {
		return nil
	}
	return r.labelMoved(ctx, s)
}
