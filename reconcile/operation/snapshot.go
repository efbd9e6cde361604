package operation

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hostwork"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/reconcile/transfer"
	"github.com/novaplan/novaplan/spec"
)

// snapshotSteps make an image of an instance's root disk without stopping the guest.
func snapshotSteps() []Step {
	return slices.Concat([]Step{stampRequestStep(), thawStep()}, imageSteps(), []Step{surveySnapshotsStep()})
}

func surveySnapshotsStep() Step {
	return Step{
		Name: "survey", Do: noteUnsoundSnapshots,
		Does: "For a scheduled snapshot, look at the files of the earlier ones. A broken one displaces no good one.",
	}
}

// thawStep comes before all that could keep a resumed copy waiting. The undo of the copy thaws too.
func thawStep() Step {
	return Step{
		Name: "thaw", Does: "After an interruption, thaw the guest's file systems and end the copy that was under way.",
		Is: func(_ context.Context, r *Runner) (bool, error) {
			return len(r.journal().Attempts()) == 0 || r.op.IsReleased(), nil
		},
		Do: func(ctx context.Context, r *Runner) error {
			h, err := r.claimedHost(ctx, r.inst.Host)
			if err != nil {
				return err
			}
			return h.EndCopy(ctx, r.inst.UUID)
		},
	}
}

// imageSteps copy the root disk, flattened, into a new file. Each attempt has its own file, so late writes and
// deletions of an earlier attempt can't hit it.
func imageSteps() []Step {
	return []Step{
		{Name: "space", Does: "Check that the pool has room for a full copy of the root disk.",
			Is: withMeasuredDisks(isRootCopied), Do: checkRoomForSnapshot},
		{Name: "copy",
			Does: "Take a point-in-time copy of the root disk, with file systems quiesced if the guest has an agent.",
			Is:   isRootCopied, Do: copyRoot, Undo: retireFiles},
		{Name: "verify", Does: "Verify that the copy is complete, standalone and of the right size, and " +
			"record the checksum of a file.", Do: verifySnapshot},
		{Name: "label", Does: "Write the label that identifies the file if the record is lost.", Do: labelSnapshot},
	}
}

// stepQuiesced is committed if the guest agent froze the file systems for the copy, and stepUnquiesced if the guest was
// running without that.
const (
	stepQuiesced   = "still"
	stepUnquiesced = "running"
)

// latestSnapshotFile returns the file of the latest attempt. It reports false if there was no attempt.
func (r *Runner) latestSnapshotFile() (state.Disk, bool) {
	tokens, roots := r.journal().Attempts(), r.journal().Disks(hypervisor.DiskRoot)
	if len(tokens) == 0 || len(roots) == 0 {
		return state.Disk{}, false
	}
	return r.journal().SnapshotFile(roots[0], tokens[len(tokens)-1]), true
}

// isRootCopied reports whether the file of the latest attempt is complete and still exists.
func isRootCopied(ctx context.Context, r *Runner) (bool, error) {
	image, ok := r.latestSnapshotFile()
	tokens := r.journal().Attempts()
	if !ok || !r.isCommitted(journal.StepCopied+tokens[len(tokens)-1]) {
		return false, nil
	}
	return r.disksExist(ctx, r.inst.Host, []state.Disk{image})
}

func checkRoomForSnapshot(ctx context.Context, r *Runner) error {
	roots := r.journal().Disks(hypervisor.DiskRoot)
	if len(roots) == 0 {
		return fmt.Errorf("%w: %s has no root disk", ErrInvalid, r.inst.Address)
	}
	if err := retireFiles(ctx, r); err != nil { // An interrupted copy takes room too.
		return err
	}
	return r.checkRoomForCopies(ctx, r.pool(), roots[:1])
}

func copyRoot(ctx context.Context, r *Runner) error {
	if err := retireFiles(ctx, r); err != nil {
		return err
	}
	token := hostwork.NewToken()
	if err := r.commitStep(ctx, journal.StepAttempt+token); err != nil {
		return err
	}
	root := r.journal().Disks(hypervisor.DiskRoot)[0]
	image := r.journal().SnapshotFile(root, token)
	h, err := r.storageHost(ctx, r.inst.Host)
	if err != nil {
		return err
	}
	if err := r.createEmpty(ctx, r.refOf(r.inst.Host, image), image.Format, image.Bytes); err != nil {
		return err
	}
	power, err := r.power(ctx, r.inst.Host)
	if err != nil {
		return err
	}
	progress := func(now hypervisor.JobProgress) { r.reporter().ReportBytes("copying its disk", now) }
	quiesced, err := h.CopyDisk(ctx, r.inst.UUID, root.Path, image.Path, r.backupBandwidth(), progress)
	if err != nil {
		return err
	}
	consistency := ""
	switch {
	case quiesced:
		consistency = stepQuiesced
	case power.Active():
		consistency = stepUnquiesced
	}
	if consistency != "" && !r.isCommitted(consistency) {
		if err := r.commitStep(ctx, consistency); err != nil {
			return err
		}
	}
	return r.commitStep(ctx, journal.StepCopied+token)
}

func verifySnapshot(ctx context.Context, r *Runner) error {
	image, ok := r.latestSnapshotFile()
	if !ok {
		return fmt.Errorf("%w: there is no copy of the disk of %s", ErrInvalid, r.inst.Address)
	}
	read, err := r.verifyCopy(ctx, r.refOf(r.inst.Host, image), image, transfer.Pieces)
	if err != nil {
		return err
	}
	var checksum string
	if strings.HasPrefix(read.Digest, state.PieceDigestPrefix) {
		checksum = read.Digest
		read.Digest, err = r.snapshotDigest(ctx, read)
		if err != nil {
			return err
		}
	}
	if read.Digest == "" { // Its name is unique and it never changes, so that identifies it in caches.
		read.Digest = fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(image.Path)))
	}
	r.snapshot = &state.DiskSnapshot{
		Host: r.inst.Host, Pool: r.inst.Pool, Disk: image, Digest: read.Digest, FileBytes: read.FileBytes,
		Still: r.isCommitted(stepQuiesced), Running: r.isCommitted(stepQuiesced) || r.isCommitted(stepUnquiesced),
		Checksum: checksum,
	}
	built := r.wantedImage(r.inst.Image)
	r.snapshot.Properties = r.inst.InheritedProperties(built)
	if built != nil {
		r.snapshot.MinRAM = built.MinRAM
	} else if r.inst.Found != nil {
		r.snapshot.Properties, err = r.hardwareProperties(ctx)
	}
	r.snapshot.Properties = spec.MergeProperties(r.snapshot.Properties, r.inst.Setup.OrNone().Properties)
	if err != nil {
		return err
	}
	return r.noteGuest(ctx)
}

// snapshotDigest returns the digest of a snapshot that its host has read. It repeats the digits of the checksum,
// unless a cloud client has asked for the snapshot: those compare their downloads with the SHA-256 of the whole file.
func (r *Runner) snapshotDigest(ctx context.Context, read state.DiskImage) (string, error) {
	if _, isClients := r.env.Record.State().Objects.Get(string(r.op.Snapshot.Address)); !isClients {
		return "sha256:" + strings.TrimPrefix(read.Digest, state.PieceDigestPrefix), nil
	}
	read, err := r.verifyCopy(ctx, r.refOf(r.inst.Host, read.Disk), read.Disk, transfer.SHA256)
	return read.Digest, err
}

// hardwareProperties returns the image properties that a copy of the instance needs to boot. An adopted guest has no
// image, so its domain tells them.
func (r *Runner) hardwareProperties(ctx context.Context) (map[string]string, error) {
	if r.inst.Found == nil && len(r.inst.Setup.OrNone().Patch) == 0 {
		return r.imageProperties(r.inst), nil
	}
	d, err := r.requireDomain(ctx)
	if err != nil {
		return nil, err
	}
	properties := r.firmware().ImageProperties(d)
	if r.inst.Found == nil {
		return spec.MergeProperties(r.imageProperties(r.inst), properties), nil
	}
	h, err := r.host(ctx, r.inst.Host)
	if err != nil {
		return nil, err
	}
	found, err := h.InspectDomain(ctx, r.inst.UUID)
	if d.NVRAM != "" {
		properties["hw_firmware_type"] = "uefi"
	}
	// A guest that doesn't boot from virtio may have no driver for it. One for SATA it has.
	if len(found.Disks) > 0 && !strings.HasPrefix(found.Disks[0].Target, "vd") {
		properties["hw_disk_bus"] = "sata"
	}
	return properties, err
}

// ensureSnapshotImage makes a snapshot usable as a backing file in the instance's pool on a host. In its own pool the
// snapshot is used directly; any other pool gets a copy in its image cache.
func (r *Runner) ensureSnapshotImage(ctx context.Context, to spec.Address, s *state.DiskSnapshot) (Image, error) {
	h, err := r.storageHostFor(ctx, to, r.cachePool())
	if err != nil {
		return Image{}, err
	}
	image := Image{Path: s.Disk.Path, Format: s.Disk.Format, Bytes: s.Disk.Bytes, Digest: s.Digest}
	isCopiedAnyway := !r.inst.Pool.Traits().Clones && !s.Pool.Traits().Files && (s.Pool.Shared || s.Host == to)
	if state.PoolKey(s.Host, s.Pool) == state.PoolKey(to, r.inst.Pool) || isCopiedAnyway {
		_, err := r.readFile(ctx, disk.At(to, s.Pool, s.Disk.Path))
		if errors.Is(err, hypervisor.ErrNotFound) {
			err = fmt.Errorf("%w: the file of %s is gone: %w", ErrImage, s.Address, err)
		}
		return image, err
	}
	if !s.Pool.Traits().Files || s.Checksum != "" {
		return r.cacheSnapshot(ctx, h, to, s)
	}
	got, err := r.env.Images.Find(ctx, h, r.cachePool(), spec.CacheKey(s.Address, s.Digest), s.Disk.Format)
	if !errors.Is(err, hypervisor.ErrNotFound) {
		return got, err
	}
	if got, err = r.sendSnapshot(ctx, h, to, s); err != nil {
		if earlier, ok := r.findEarlierSnapshot(ctx, h, to, s); ok {
			return earlier, nil
		}
	}
	return got, err
}

// cacheSnapshot is sendSnapshot for a snapshot that the hosts copy by themselves.
func (r *Runner) cacheSnapshot(
	ctx context.Context, h hypervisor.Host, to spec.Address, s *state.DiskSnapshot,
) (Image, error) {
	root, err := s.Part("root")
	if err != nil {
		return Image{}, fmt.Errorf("%w: %w", ErrImage, err)
	}
	pool := r.cachePool()
	format := disk.TraitsOf(pool).Format
	// The copy outlasts this call while other operations wait for it, so it gets a runner of its own.
	own := *r
	own.base = r.base.Fork()
	own.inst = nil // Its steps leave the recorded instance alone.
	file := disk.NewCopiedFile(format, root.Disk.Bytes, s.ImageDigest(), func(ctx context.Context, volume string) error {
		into := transfer.Request{To: disk.Named(to, pool, volume), Format: format}
		err := own.copySnapshotPart(ctx, s, root, into)
		if errors.Is(err, ErrLost) { // Only this operation may be over, so the others try again.
			return fmt.Errorf("%w: %v", hypervisor.ErrUnknown, err)
		}
		return err
	})
	file.Of = s.Address
	if s.Checksum != "" {
		file.Size = s.FileBytes
	}
	return r.env.Images.EnsureFile(ctx, h, pool, file, nil)
}

// sendSnapshot copies a snapshot into the image cache of the instance's pool on a host.
func (r *Runner) sendSnapshot(
	ctx context.Context, h hypervisor.Host, to spec.Address, s *state.DiskSnapshot,
) (Image, error) {
	from := s.Host
	if s.Pool.Shared {
		from = to // Every host can reach a shared pool.
	}
	source, err := r.host(ctx, from)
	if err != nil {
		return Image{}, err
	}
	at := disk.At(from, s.Pool, s.Disk.Path)
	if _, err := source.EnsurePool(ctx, at.Pool); err != nil {
		return Image{}, fmt.Errorf("%s is on %s: %w", s.Address, r.hostName(from), err)
	}
	r.warn(transfer.OldDigest.Warning(at.Name))
	v := hypervisor.Volume{Format: s.Disk.Format, Bytes: s.Disk.Bytes, FileBytes: s.FileBytes}
	return r.cacheFile(ctx, h, transfer.AsImage(source, transfer.File{At: at, Volume: v}, s.Digest), at.Name, s.Address)
}

// noteUnsoundSnapshots commits which earlier scheduled snapshots of the instance can't be seen whole, so that their
// rotation keeps others instead.
func noteUnsoundSnapshots(ctx context.Context, r *Runner) error {
	if r.op.Snapshot == nil || r.op.Snapshot.ScheduledFor == "" {
		return nil
	}
	st := r.env.Record.State()
	for _, s := range st.Snapshots.All() {
		if s.ScheduledFor != r.inst.UUID || !st.Rotates(s) {
			continue
		}
		if err := r.checkSnapshotFiles(ctx, s); err != nil && ctx.Err() == nil {
			r.warn(fmt.Sprintf("%s doesn't count: %s", s.Address, err))
			if err := r.commitOnce(ctx, state.StepUnsoundPrefix+s.Disk.Path); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

// checkSnapshotFiles fails if a file of a snapshot is missing, out of reach, or has another length than was recorded.
func (r *Runner) checkSnapshotFiles(ctx context.Context, s *state.DiskSnapshot) error {
	for _, p := range s.AllParts() {
		holder, _, _ := state.CutSnapshot(p.Disk.Path)
		at := disk.At(s.Host, p.Pool, holder)
		if p.Pool.Shared {
			at.Host = r.inst.Host
		}
		v, err := r.readFile(ctx, at)
		if err == nil && p.IsBase() {
			_, _, err = r.readBase(ctx, s, p, at)
			err = cmp.Or(err, r.checkChain(ctx, s.Address, at, v))
		}
		if err != nil {
			return err
		}
		if p.Of.FileBytes != 0 && v.FileBytes != p.Of.FileBytes {
			return errors.New("its file has another length")
		}
	}
	return nil
}
