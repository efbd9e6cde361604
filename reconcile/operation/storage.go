package operation

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

const mib = 1 << 20

// storageHost is storageHostFor for the instance's pool.
func (r *Runner) storageHost(ctx context.Context, address spec.Address) (hypervisor.Host, error) {
	return r.storageHostFor(ctx, address, r.pool())
}

// openRawPools makes the pools without files that an instance has disks in usable on a host. QEMU needs no pool to
// open a file, but a login or an active volume group for those.
func (r *Runner) openRawPools(ctx context.Context, host spec.Address, inst *state.Instance) error {
	for _, d := range inst.Disks {
		if pool := disk.HostPool(inst.PoolOf(d)); !d.Borrowed && !disk.AreFiles(pool) {
			if r.op.Kind == state.Live && disk.TraitsOf(pool).Networked { // Nothing else brings a new key there.
				r.env.DoubtPool(host, pool)
			}
			if _, err := r.storageHostFor(ctx, host, pool); err != nil {
				return err
			}
		}
	}
	return nil
}

// stepFilledPrefix is committed with the name of a new disk that isn't thin, once that has its content. Before, no
// domain has the disk. Afterwards it is never filled again.
const stepFilledPrefix = "filled "

// ensureVolume creates a new disk of the instance unless it exists: a clone of an image, or blank for the zero Image.
//
// An existing volume with other parameters was left half-made by a hypervisor crash. It holds no data and is recreated.
// If the outcome of its deletion is unknown, or an earlier run may have sent one, ensureVolume fails instead, because a
// late deletion would hit the new volume.
func (r *Runner) ensureVolume(ctx context.Context, d state.Disk, image Image) error {
	at := r.refOf(r.inst.Host, d)
	h, err := r.hostToCreate(ctx, at)
	if err != nil {
		return err
	}
	want := disk.Volume{Name: at.Name, Format: d.Format, Bytes: d.Bytes, Backing: image, NameOnly: true}
	if !disk.TraitsOf(at.Pool).Thin {
		return r.fillOnce(ctx, h, at, want)
	}
	want.Unique = r.op.Action == state.Create && r.op.Kind == "" && !r.resumed && len(r.op.Tried) == 0 // The UUID is new.
	made, err := disk.EnsureVolume(ctx, h, at.Pool, want)
	r.warnIfExposed(made)
	if isAnyOf(err, hypervisor.ErrRefused, hypervisor.ErrNotFound) { // libvirt's pool may have another path now.
		r.env.DoubtPool(at.Host, at.Pool)
	}
	if !errors.Is(err, hypervisor.ErrExists) || r.resumed {
		return err
	}
	r.log.Warn("a half-made volume is made again", "volume", at.Name, "error", err)
	if dropped := r.deleteFile(ctx, at); dropped != nil {
		return fmt.Errorf("%w; it can't be made again: %w", err, asDefinite(dropped))
	}
	want.Unique = false
	_, err = disk.EnsureVolume(ctx, h, at.Pool, want)
	return err
}

func (r *Runner) fillOnce(ctx context.Context, h hypervisor.Host, at disk.Ref, want disk.Volume) error {
	if r.isCommitted(stepFilledPrefix + at.Name) {
		_, err := at.Get(ctx, h)
		return err
	}
	want.Progress = r.reporter().TransferProgress("filling " + at.Name)
	if _, err := disk.EnsureVolume(ctx, h, at.Pool, want); err != nil {
		return err
	}
	return r.commitStep(ctx, stepFilledPrefix+at.Name)
}

// warnIfExposed warns of a new file that every user of its host can open, once per pool and revision.
func (r *Runner) warnIfExposed(v hypervisor.Volume) {
	if !v.Exposed {
		return
	}
	dir := disk.PoolPathOf(v.Path)
	if last, _ := r.env.exposed.Swap(dir, r.op.Revision); last == r.op.Revision {
		return
	}
	r.log.Warn("every user of a host can read and write the pool's disks", "pool", dir)
	r.report(planner.Progress{Step: state.StepWarning, Message: "root is squashed in " + dir + ", so disks, and " +
		"config drives with their secrets, get mode 666: every user of a host can read and write them; " +
		"`novaplan doctor` says how to mend that"})
}

// disksExist reports whether all of these disks exist on a host.
func (r *Runner) disksExist(ctx context.Context, address spec.Address, disks []state.Disk) (bool, error) {
	for _, d := range disks {
		if d.Borrowed { // It may be in no pool. The start fails if it is missing.
			continue
		}
		if has, err := r.fileExists(ctx, r.refOf(address, d)); err != nil || !has {
			return false, err
		}
	}
	return true, nil
}

// withMeasuredDisks wraps a step's check so that it first reads the real sizes of the disks, which a failed resize may
// have left larger than recorded. Once the copies are committed the disks may be growing, and are not measured again.
func withMeasuredDisks(is func(context.Context, *Runner) (bool, error)) func(context.Context, *Runner) (bool, error) {
	return func(ctx context.Context, r *Runner) (bool, error) {
		if !r.isCommitted("kept") {
			if err := r.measureDisks(ctx); err != nil {
				return false, err
			}
		}
		return is(ctx, r)
	}
}

func (r *Runner) measureDisks(ctx context.Context) (err error) {
	disks := slices.Clone(r.inst.Disks)
	for i := range disks {
		d := &disks[i]
		if d.Role == string(hypervisor.DiskConfig) || d.Role == state.DiskData || d.IsVolume() {
			continue
		}
		d.Bytes, err = r.measureDisk(ctx, *d)
		if err != nil {
			return err
		}
	}
	r.inst.Disks = disks
	return nil
}

// measureDisk returns the size of a disk as its guest sees it: QEMU rounds the length of a raw file up to a sector.
func (r *Runner) measureDisk(ctx context.Context, d state.Disk) (int64, error) {
	v, err := r.access().DescribeDisk(ctx, r.refOf(r.inst.Host, d), d)
	return (v.Bytes + 511) &^ 511, err
}
