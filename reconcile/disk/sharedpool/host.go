package sharedpool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"

	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Wrap returns a host whose calls respect guarded pools. hypervisor.As finds its optional interfaces.
func (g *Guard) Wrap(block *spec.Host, conn hypervisor.Host) hypervisor.Host {
	return host{conn, g, block}
}

type host struct {
	hypervisor.Host
	guard *Guard
	block *spec.Host
}

func (h host) Unwrap() hypervisor.Host { return h.Host }

// Identity serves hypervisor.IdentityOf. An edit of the block's other arguments opens a second connection.
func (h host) Identity() string { return h.block.Name + " " + h.block.URI }

// change makes a call on this host, or for a guarded pool on its manager.
func (h host) change(
	ctx context.Context, pool hypervisor.Pool, call func(context.Context, hypervisor.Storage) error,
) error {
	if !isGuarded(pool) && (pool.Type().Traits().Arbitrates || !guardedPools(h.guard.Record.State())[pool.Path]) {
		return call(ctx, h.Host)
	}
	if mutant.ChangeThroughAnyHost {
		return call(ctx, h.Host)
	}
	return h.guard.change(ctx, h.block, pool, call)
}

// CreateVolume returns once this host can use the volume.
func (h host) CreateVolume(
	ctx context.Context, pool hypervisor.Pool, want hypervisor.VolumeSpec,
) (v hypervisor.Volume, err error) {
	if want.Name != h.guard.Record.State().PoolMarker() {
		if err := h.checkIdentities(ctx, h.guard.forgetIfLost, path.Join(pool.Path, want.Name)); err != nil {
			return v, err
		}
	}
	isElsewhere := false
	err = h.change(ctx, pool, func(ctx context.Context, through hypervisor.Storage) (err error) {
		v, err = through.CreateVolume(ctx, pool, want)
		isElsewhere = hypervisor.RequiredBoot(ctx) != "" && through != h.Host
		return err
	})
	if !isElsewhere || err != nil && !errors.Is(err, hypervisor.ErrExists) {
		return v, err
	}
	if _, unseen := h.GetVolume(ctx, pool, want.Name); unseen != nil {
		return v, fmt.Errorf("%w: the pool's manager has the volume, but %v", hypervisor.ErrUnknown, unseen)
	}
	return v, err
}

func (h host) DeleteVolume(ctx context.Context, pool hypervisor.Pool, name string) error {
	return h.change(ctx, pool, func(ctx context.Context, through hypervisor.Storage) error {
		return through.DeleteVolume(ctx, pool, name)
	})
}

// UploadVolume counts as a change. Other hosts keep the device of a deleted volume, so a late upload there would
// overwrite whichever volume has its extents by then.
func (h host) UploadVolume(
	ctx context.Context, pool hypervisor.Pool, name string, r io.Reader, size int64, progress func(int64),
) error {
	return h.change(ctx, pool, func(ctx context.Context, through hypervisor.Storage) error {
		return through.UploadVolume(ctx, pool, name, r, size, progress)
	})
}

func (h host) UploadCompared(
	ctx context.Context, pool hypervisor.Pool, name string, r io.Reader, size int64, progress func(int64),
) error {
	return h.change(ctx, pool, func(ctx context.Context, through hypervisor.Storage) error {
		return through.UploadCompared(ctx, pool, name, r, size, progress)
	})
}

func (h host) CopyVolume(
	ctx context.Context, uuid string, c hypervisor.VolumeCopy, progress func(hypervisor.SendProgress),
) error {
	if err := h.admit(ctx, c.From.Path, c.To.Path); err != nil {
		return err
	}
	return h.Host.CopyVolume(ctx, uuid, c, progress)
}

func (h host) CopyDisk(
	ctx context.Context, uuid, disk, to string, bytesPerSecond int64, progress func(hypervisor.JobProgress),
) (bool, error) {
	if err := h.admit(ctx, disk, to); err != nil {
		return false, err
	}
	return h.Host.CopyDisk(ctx, uuid, disk, to, bytesPerSecond, progress)
}

func (h host) BackUpDisks(
	ctx context.Context, of hypervisor.Owner, disks []hypervisor.DiskCopy, mark string,
	progress func(hypervisor.JobProgress),
) (hypervisor.Copied, error) {
	if err := h.admit(ctx, pathsOf(disks)...); err != nil {
		return hypervisor.Copied{}, err
	}
	return h.Host.BackUpDisks(ctx, of, disks, mark, progress)
}

func (h host) StreamDisks(
	ctx context.Context, of hypervisor.Owner, disks []hypervisor.DiskStream, mark string,
) (hypervisor.Copied, error) {
	if err := h.admit(ctx, pathsOf(hypervisor.CopiesOf(disks))...); err != nil {
		return hypervisor.Copied{}, err
	}
	return h.Host.StreamDisks(ctx, of, disks, mark)
}

func (h host) SnapshotDisks(
	ctx context.Context, of hypervisor.Owner, disks []hypervisor.DiskCopy, progress func(hypervisor.JobProgress),
) (bool, error) {
	if err := h.admit(ctx, pathsOf(disks)...); err != nil {
		return false, err
	}
	return h.Host.SnapshotDisks(ctx, of, disks, progress)
}

func pathsOf(disks []hypervisor.DiskCopy) (paths []string) {
	for _, d := range disks {
		paths = append(paths, d.Path, d.To)
	}
	return paths
}

func (h host) AttachDisk(ctx context.Context, uuid string, disk hypervisor.Disk) error {
	if err := h.admit(ctx, disk.Path); err != nil {
		return err
	}
	return h.Host.AttachDisk(ctx, uuid, disk)
}

func (h host) MirrorDisk(
	ctx context.Context, uuid string, m hypervisor.Mirror, progress func(hypervisor.JobProgress),
) error {
	if err := h.admit(ctx, m.To); err != nil {
		return err
	}
	return h.Host.MirrorDisk(ctx, uuid, m, progress)
}

func (h host) StartDomain(ctx context.Context, uuid string) error {
	disks, err := h.disksOf(ctx, uuid)
	if err == nil {
		err = h.admit(ctx, disks...)
	}
	if err != nil {
		return err
	}
	return h.Host.StartDomain(ctx, uuid)
}

func (h host) CheckStart(ctx context.Context, uuid string) error {
	disks, err := h.disksOf(ctx, uuid)
	if err == nil {
		err = h.admit(ctx, disks...)
	}
	if err != nil {
		return err
	}
	return h.Host.CheckStart(ctx, uuid)
}

func (h host) Migrate(
	ctx context.Context, uuid string, req hypervisor.MigrateRequest, progress func(hypervisor.JobProgress),
) error {
	disks, err := h.disksOf(ctx, uuid)
	if err == nil && len(disks) > 0 {
		for _, renamed := range req.Renames {
			disks = append(disks, renamed.To)
		}
		err = h.guard.admitAt(ctx, req.Dest, disks)
	}
	if err != nil {
		return err
	}
	return h.Host.Migrate(ctx, uuid, req, progress)
}

func (g *Guard) admitAt(ctx context.Context, dest hypervisor.Target, disks []string) error {
	all := g.Record.State().Whole().Hosts
	i := slices.IndexFunc(all, func(h spec.Host) bool { return h.URI == dest.URI })
	if i < 0 {
		return fmt.Errorf("%w: host %s has left the spec", hypervisor.ErrRefused, dest.Name)
	}
	conn, err := g.Connect(ctx, &all[i])
	if err == nil {
		err = host{conn, g, &all[i]}.admit(ctx, disks...)
	}
	if err != nil && !errors.Is(err, hypervisor.ErrRefused) { // The source answers, and its guest is unchanged.
		err = fmt.Errorf("%w: %v", hypervisor.ErrRefused, err)
	}
	return err
}

// disksOf returns the disks of a domain, unless the fleet has neither a guarded pool nor one with an identity.
func (h host) disksOf(ctx context.Context, uuid string) ([]string, error) {
	if st := h.guard.Record.State(); st.PoolIdentities.Len() == 0 && len(guardedPools(st)) == 0 {
		return nil, nil
	}
	d, err := h.GetDomain(ctx, uuid)
	return slices.Concat(d.Disks, d.PatchedDisks), err
}

// admit fails unless QEMU may open those of the disks that are in guarded pools. The host must keep leases, and must
// have read each volume just now: that activates it, and rules out the device that a deleted one has left behind.
// It must also see the very file systems of those in shared directories.
func (h host) admit(ctx context.Context, disks ...string) error {
	if err := h.checkIdentities(ctx, nil, disks...); err != nil {
		return err
	}
	for _, disk := range disks {
		volume, isLogical := hypervisor.LogicalPath(disk)
		if !isLogical || !guardedPools(h.guard.Record.State())[path.Dir(volume)] {
			continue
		}
		_, err := h.guard.checkLease(ctx, h.block, h.Host, h.guard.Record.State().Whole().Fencing.Leases)
		if err == nil {
			_, err = h.GetVolume(ctx, hypervisor.Pool{Path: path.Dir(volume), Shared: true}, path.Base(volume))
		}
		if hypervisor.IsUnanswered(err) {
			return err
		} else if err != nil { // Its sentinel would be taken to be about the domain.
			return fmt.Errorf("%w: %s can't use the shared volume %s: %v", hypervisor.ErrRefused, h.block.Name, disk, err)
		}
	}
	return nil
}
