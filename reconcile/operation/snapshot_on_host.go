package operation

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// verifyOnHost is verifyCopy with a checksum that the host computes, if the record can hold that.
func (r *Runner) verifyOnHost(ctx context.Context, pool hypervisor.Pool, image state.Disk) (state.DiskImage, error) {
	if !disk.AreFiles(pool) || r.env.Record.State().Level < state.LevelRealSize {
		return r.verifyCopy(ctx, pool, image)
	}
	d := state.BackupDisk{Bytes: image.Bytes}
	err := r.describeFile(ctx, disk.Named(r.inst.Host, pool, disk.NameOf(image.Path)), &d)
	return state.DiskImage{Disk: image, Digest: d.Digest, FileBytes: d.FileBytes}, err
}

// snapshotDigest returns the digest of a snapshot that verifyOnHost has read. It repeats the digits of the checksum,
// unless a cloud client has asked for the snapshot: those compare their downloads with the SHA-256 of the whole file.
func (r *Runner) snapshotDigest(ctx context.Context, read state.DiskImage) (string, error) {
	if _, isClients := r.env.Record.State().Objects.Get(string(r.op.Snapshot.Address)); !isClients {
		return "sha256:" + strings.TrimPrefix(read.Digest, state.PieceDigestPrefix), nil
	}
	read, err := r.verifyCopy(ctx, r.pool(), read.Disk)
	return read.Digest, err
}

// restorePart creates a volume of at least bytes from a disk of a snapshot that verifyOnHost has read.
func (r *Runner) restorePart(
	ctx context.Context, s *state.DiskSnapshot, p state.SnapshotPart, to content, bytes int64,
) error {
	room := to.Ref
	if areApart(disk.At(s.Host, p.Pool, p.Disk.Path), to.Ref) {
		room = to.FileBeside("")
	}
	if err := r.checkRoomToRestore(ctx, room, p.Of.FileBytes); err != nil {
		return err
	}
	return r.createFilled(ctx, to, p.Disk.Bytes, bytes, func() error { return r.fillFromPart(ctx, s, p, to) })
}

// fillFromPart checks the file of a snapshot, and copies it into a new volume.
func (r *Runner) fillFromPart(ctx context.Context, s *state.DiskSnapshot, p state.SnapshotPart, to content) error {
	from := nearTo(disk.At(s.Host, p.Pool, p.Disk.Path), to.Ref)
	p.Of.Bytes = p.Disk.Bytes // The file may be larger than the record has the disk.
	switch read, err := r.checksumFile(ctx, from); {
	case errors.Is(err, hypervisor.ErrNotFound):
		return fmt.Errorf("%w: the file of %s is gone: %w", ErrInvalid, s.Address, err)
	case err != nil:
		return err
	case backup.CheckPlain(from.Name, p.Of, read) != nil:
		return fmt.Errorf("%w: %s has changed since %s was taken", ErrInvalid, p.Disk.Path, s.Address)
	case areApart(from, to.Ref) && disk.AreFiles(to.Pool):
		return r.sendStored(ctx, from, to.Ref)
	}
	return r.fillFromLayers(ctx, []disk.Ref{from}, p.Disk.Bytes, to)
}

// checkRoomToRestore fails if the pool of at lacks that many bytes.
func (r *Runner) checkRoomToRestore(ctx context.Context, at disk.Ref, needed int64) error {
	_, free, err := r.measureRoomBeside(ctx, at, nil, 0)
	free = r.roomForData(at.Pool, free)
	if err == nil && needed > free && disk.TraitsOf(at.Pool).Thin { // Any other pool refuses to create the volume.
		err = fmt.Errorf("%w: %w: restoring it takes up to %d MiB, pool %s has %d left",
			ErrInvalid, hypervisor.ErrNoSpace, needed/mib, at.Pool.Path, free/mib)
	}
	return err
}
