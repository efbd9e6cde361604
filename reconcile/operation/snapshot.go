package operation

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// snapshotSteps make an image of the root disk of an instance, which goes on meanwhile.
func snapshotSteps() []Step {
	return append([]Step{lookAndNote()}, imageSteps()...)
}

// imageSteps copy the root disk, flattened, into a file of its own. Each try has another one, so that what an earlier
// try still writes or deletes late hits nothing.
func imageSteps() []Step {
	return []Step{
		{Name: "space", Does: "Check that the pool has room for a full copy of the root disk.",
			Is: measured(diskCopied), Do: roomForImage},
		{Name: "copy",
			Does: "Copy what the root disk holds at one moment, file systems frozen where the guest has an agent.",
			Is:   diskCopied, Do: copyRoot, Undo: dropImage},
		{Name: "verify", Does: "Read the copy back: a whole qcow2 file of that size, which stands on its own. " +
			"Its checksum is recorded.", Do: verifyImage},
		{Name: "label", Does: "Write beside it what it is, for when the record is lost.", Do: labelSnapshot},
	}
}

// stillStep is committed when the guest's agent held its file systems still, runningStep when the guest ran without.
const (
	stillStep   = "still"
	runningStep = "running"
)

// imageDisk is the file that the latest try makes; false: there was none.
func (j *Job) imageDisk() (state.Disk, bool) {
	tokens, roots := j.tries(), j.disks(hypervisor.DiskRoot)
	if len(tokens) == 0 || len(roots) == 0 {
		return state.Disk{}, false
	}
	return j.imageOf(roots[0], tokens[len(tokens)-1]), true
}

func (j *Job) imageOf(root state.Disk, token string) state.Disk {
	name := disk.SnapshotName(j.inst.UUID, token)
	return state.Disk{Role: root.Role, Path: path.Join(j.inst.Pool.Path, name), Format: "qcow2", Bytes: root.Bytes}
}

// diskCopied reports whether the latest try is whole, and still there.
func diskCopied(ctx context.Context, j *Job) (bool, error) {
	image, ok := j.imageDisk()
	tokens := j.tries()
	if !ok || !j.did(copiedStep+tokens[len(tokens)-1]) {
		return false, nil
	}
	return j.hasVolumes(ctx, j.inst.Host, []state.Disk{image})
}

func roomForImage(ctx context.Context, j *Job) error {
	roots := j.disks(hypervisor.DiskRoot)
	if len(roots) == 0 {
		return fmt.Errorf("%w: %s has no root disk", ErrInvalid, j.inst.Address)
	}
	return j.roomForCopies(ctx, j.pool(), roots[:1])
}

// roomForCopies compares what disks and all that they stand on take with what is free in the pool that their copies go
// to.
func (j *Job) roomForCopies(ctx context.Context, into hypervisor.Pool, disks []state.Disk) error {
	h, err := j.storage(ctx, j.inst.Host)
	if err != nil {
		return err
	}
	var takes int64
	for _, d := range disks {
		for name := path.Base(d.Path); name != ""; {
			v, err := h.GetVolume(ctx, j.pool(), name)
			if err != nil {
				return err
			}
			takes += v.Allocated
			if name = ""; v.BackingPath != "" {
				name = path.Base(v.BackingPath)
			}
		}
	}
	pool, err := h.EnsurePool(ctx, into)
	if err != nil {
		return err
	}
	if takes > pool.Available {
		return fmt.Errorf("%w: %w: a full copy of what %s has takes up to %d MiB, pool %s on %s has %d left",
			ErrInvalid, hypervisor.ErrNoSpace,
			j.inst.Address, takes/mib, into.Path, j.hostName(j.inst.Host), pool.Available/mib)
	}
	return nil
}

func copyRoot(ctx context.Context, j *Job) error {
	if err := dropImage(ctx, j); err != nil {
		return err
	}
	token := strings.ToLower(rand.Text()[:10])
	if err := j.record(ctx, triedStep+token); err != nil {
		return err
	}
	root := j.disks(hypervisor.DiskRoot)[0]
	image := j.imageOf(root, token)
	h, err := j.storage(ctx, j.inst.Host)
	if err != nil {
		return err
	}
	into, err := h.CreateVolume(ctx, j.pool(),
		hypervisor.VolumeSpec{Name: path.Base(image.Path), Format: image.Format, Bytes: image.Bytes})
	if err != nil {
		return err
	}
	power, err := j.power(ctx, j.inst.Host)
	if err != nil {
		return err
	}
	still, err := h.CopyDisk(ctx, j.inst.UUID, root.Path, into.Path, func(now hypervisor.Job) {
		j.reportBytes("copying its disk", now)
	})
	if err != nil {
		return err
	}
	how := ""
	switch {
	case still:
		how = stillStep
	case power.Active():
		how = runningStep
	}
	if how != "" && !j.did(how) {
		if err := j.record(ctx, how); err != nil {
			return err
		}
	}
	return j.record(ctx, copiedStep+token)
}

func dropImage(ctx context.Context, j *Job) error {
	return j.dropCopies(ctx, j.pool(), func(token string) []string {
		return []string{disk.SnapshotName(j.inst.UUID, token)}
	})
}

// dropCopies ends a copy that an earlier run has left, and deletes what the tries made, each under its names.
func (j *Job) dropCopies(ctx context.Context, pool hypervisor.Pool, names func(token string) []string) error {
	tokens := j.tries()
	if len(tokens) == 0 {
		return nil
	}
	h, err := j.claimed(ctx, j.inst.Host)
	if err != nil {
		return err
	}
	if err := h.EndCopy(ctx, j.inst.UUID); err != nil {
		return err
	}
	var files []string
	for _, token := range tokens {
		files = append(files, names(token)...)
	}
	if h, err = j.storageIn(ctx, j.inst.Host, pool); err != nil {
		return err
	}
	if err := disk.DropLabels(ctx, h, pool, files...); err != nil {
		return err
	}
	for _, name := range files {
		if err := j.dropFile(ctx, j.inst.Host, pool, name); err != nil {
			return err
		}
	}
	return nil
}

func verifyImage(ctx context.Context, j *Job) error {
	image, ok := j.imageDisk()
	if !ok {
		return fmt.Errorf("%w: there is no copy of the disk of %s", ErrInvalid, j.inst.Address)
	}
	read, err := j.readBack(ctx, j.pool(), image)
	if err != nil {
		return err
	}
	j.made = &state.DiskSnapshot{
		Host: j.inst.Host, Pool: j.inst.Pool, Disk: image, Digest: read.Digest, FileBytes: read.FileBytes,
		Still: j.did(stillStep), Running: j.did(stillStep) || j.did(runningStep),
	}
	if built := j.wantedImage(j.inst.Image); built != nil {
		j.made.MinRAM, j.made.Properties = built.MinRAM, built.Properties
	}
	return nil
}

// readBack reads the whole copy of a disk: what it is known by from now on is its content.
func (j *Job) readBack(ctx context.Context, pool hypervisor.Pool, image state.Disk) (state.DiskImage, error) {
	h, err := j.storageIn(ctx, j.inst.Host, pool)
	if err != nil {
		return state.DiskImage{}, err
	}
	name := path.Base(image.Path)
	v, err := h.GetVolume(ctx, pool, name)
	if err != nil {
		return state.DiskImage{}, err
	}
	sum, head := sha256.New(), &disk.Head{}
	read := &counter{Writer: io.MultiWriter(sum, head)}
	progress := j.transfer("verifying the copy")
	if err := h.DownloadVolume(ctx, pool, name, read, func(n int64) { progress(n, v.FileBytes) }); err != nil {
		return state.DiskImage{}, err
	}
	size, err := head.Inspect()
	switch {
	case err != nil:
		return state.DiskImage{}, fmt.Errorf("the copy of the %s disk: %w", image.Role, err)
	case size != image.Bytes || read.n != v.FileBytes:
		return state.DiskImage{}, fmt.Errorf("the copy of the %s disk has %d bytes for a disk of %d, not %d for %d",
			image.Role, read.n, size, v.FileBytes, image.Bytes)
	}
	return state.DiskImage{Disk: image, Digest: fmt.Sprintf("sha256:%x", sum.Sum(nil)), FileBytes: read.n}, nil
}

// fromSnapshot makes a snapshot usable as a backing file in the instance's pool on a host: in its own pool as it is,
// elsewhere as a copy among the cached images.
func (j *Job) fromSnapshot(ctx context.Context, to spec.Address, s *state.DiskSnapshot) (Image, error) {
	h, err := j.storage(ctx, to)
	if err != nil {
		return Image{}, err
	}
	image := Image{Path: s.Disk.Path, Format: s.Disk.Format, Bytes: s.Disk.Bytes, Digest: s.Digest}
	if state.PoolKey(s.Host, s.Pool) == state.PoolKey(to, j.inst.Pool) {
		_, err := h.GetVolume(ctx, j.pool(), path.Base(s.Disk.Path))
		if errors.Is(err, hypervisor.ErrNotFound) {
			err = fmt.Errorf("%w: the file of %s is gone: %w", ErrImage, s.Address, err)
		}
		return image, err
	}
	got, err := j.world.Images.Find(ctx, h, j.pool(), s.Digest, s.Disk.Format)
	if !errors.Is(err, hypervisor.ErrNotFound) {
		return got, err
	}
	from := s.Host
	if s.Pool.Shared {
		from = to // it sees that pool too
	}
	source, err := j.host(ctx, from)
	if err != nil {
		return Image{}, err
	}
	pool := portPool(s.Pool)
	if _, err := source.EnsurePool(ctx, pool); err != nil {
		return Image{}, fmt.Errorf("%s is on %s: %w", s.Address, j.hostName(from), err)
	}
	sum, err := hex.DecodeString(strings.TrimPrefix(s.Digest, "sha256:"))
	if err != nil {
		return Image{}, fmt.Errorf("%w: checksum of %s: %w", ErrImage, s.Address, err)
	}
	file := hypervisor.Volume{
		Name: path.Base(s.Disk.Path), Format: s.Disk.Format, Bytes: s.Disk.Bytes, FileBytes: s.FileBytes,
	}
	return j.sendBase(ctx, h, source, pool, file, sum)
}
