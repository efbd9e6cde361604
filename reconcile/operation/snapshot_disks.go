package operation

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation/journal"
	"github.com/novaplan/novaplan/reconcile/transfer"
)

// snapshotDisksSteps take a snapshot of a whole guest, or of one volume. An unattached volume has no domain.
func snapshotDisksSteps() []Step {
	return []Step{
		stampRequestStep(),
		{Name: "take", Does: "After an interruption, resume and thaw the guest, and delete what was begun. Check the " +
			"room. At one instant, lay overlays or take snapshots in the pools that can, and begin full copies in the others.",
			Is: arePartsTaken, Do: takeParts, Undo: deleteParts},
		{Name: "verify", Does: "Verify the sizes of the copies, record the checksums of files, and seal the bases.",
			Do: verifyParts},
		overlaysStep(),
		{Name: "label", Does: "Write the label that identifies the snapshot if the record is lost.", Do: labelSnapshot},
		surveySnapshotsStep(),
	}
}

// arePartsTaken reports whether the latest attempt is complete. commitUndoing keeps a run from coming here after an
// undo has begun to delete it.
func arePartsTaken(_ context.Context, r *Runner) (bool, error) {
	return len(r.journal().Attempts()) > 0 && r.isCommitted(journal.StepCopied+r.lastAttempt()), nil
}

func takeParts(ctx context.Context, r *Runner) error {
	if err := deleteParts(ctx, r); err != nil {
		return err
	}
	parts, err := r.beginParts(ctx)
	if err == nil && !r.op.Snapshot.IsForDownload() {
		first := state.SnapshotPart{Disk: parts[0].Snapshot()}
		if parts[0].IsBase() {
			first.Seal = r.lastAttempt()
		}
		err = r.firmware().SaveForSnapshot(ctx, first.Key())
	}
	if err != nil {
		return err
	}
	h, err := r.claimedHost(ctx, r.inst.Host)
	switch p := parts[0]; {
	case err != nil:
	case r.op.Instance != "":
		err = r.takeFromDomain(ctx, h, parts)
	case p.IsBase(): // Only QEMU carries the marks of backups over.
		_, err = h.SnapshotDisks(ctx, r.diskOwner(), []hypervisor.DiskCopy{{Path: p.Path, To: p.Overlay.Path(), Overlays: true}}, nil)
	case r.op.CopiesBase():
		s := r.op.SourceSnapshot()
		base, _ := s.Part(r.op.Backup.Disk)
		err = r.copySnapshotPart(ctx, s, base, transfer.Request{To: p.To, Format: p.Snapshot().Format})
	case p.IsInstant():
		err = h.SnapshotVolume(ctx, r.inst.UUID, p.To.Path())
	default:
		err = r.fillPart(ctx, p, p.From, p.Format)
	}
	if errors.Is(err, hypervisor.ErrUnsupported) && len(r.overlaidParts()) > 0 {
		return r.copyInstead(ctx, err)
	}
	for _, p := range parts {
		if err == nil && p.Scratch.Name != "" {
			err = r.fillPart(ctx, p, p.Scratch, disk.CopyFormat)
		}
		if err == nil && p.Scratch.Name != "" {
			err = r.deleteFile(ctx, p.Scratch)
		}
	}
	if err != nil {
		return err
	}
	return r.commitStep(ctx, journal.StepCopied+r.lastAttempt())
}

// fillPart copies an idle volume of a format into the volume of a part.
func (r *Runner) fillPart(ctx context.Context, p journal.Part, from disk.Ref, format string) error {
	d := state.Disk{Format: format}
	v, err := r.access().DescribeDisk(ctx, from, d)
	if err != nil {
		return err
	}
	return r.transfers().Run(ctx, transfer.Request{From: sourceOf(from, v, d), To: p.To, Format: p.Snapshot().Format})
}

// beginParts checks the room, commits an attempt, and creates its empty volumes.
func (r *Runner) beginParts(ctx context.Context) ([]journal.Part, error) {
	var sizes []int64
	needs := map[hypervisor.Pool][]state.Disk{}
	overlays, err := r.mayOverlay(ctx)
	if err == nil && overlays && r.op.Instance == "" {
		err = checkVolumeUnused(ctx, r)
	}
	if err != nil {
		return nil, err
	}
	for _, p := range r.journal().PartsWith("", overlays) {
		bytes, err := r.measureDisk(ctx, p.Disk)
		if err != nil {
			return nil, fmt.Errorf("disk %s: %w", p.Name, err)
		}
		sizes = append(sizes, bytes)
		for _, at := range p.Volumes() {
			needs[at.Pool] = append(needs[at.Pool], p.Disk)
		}
	}
	if len(sizes) == 0 {
		return nil, fmt.Errorf("%w: %s has no disk to take", ErrInvalid, r.inst.Address)
	}
	byPath := func(a, b hypervisor.Pool) int { return strings.Compare(a.Path, b.Path) }
	for _, pool := range slices.SortedFunc(maps.Keys(needs), byPath) {
		if err := r.checkRoomForCopies(ctx, pool, needs[pool]); err != nil {
			return nil, err
		}
	}
	if err := r.beginAttempt(ctx); err != nil {
		return nil, err
	}
	text, _ := json.Marshal(sizes) // Numbers always encode.
	err = r.commitStep(ctx, journal.StepSizes+r.lastAttempt()+" "+string(text))
	if err == nil && overlays {
		err = r.commitStep(ctx, journal.StepOverlaid+r.lastAttempt())
	}
	parts := r.journal().Parts(r.lastAttempt())
	for _, p := range parts {
		if err == nil && p.IsBase() {
			err = r.createPartOverlay(ctx, p)
		}
		for _, at := range p.Volumes() {
			if err == nil {
				err = r.createEmpty(ctx, at, disk.TraitsOf(at.Pool).Format, p.Bytes)
			}
		}
	}
	return parts, err
}

// takeFromDomain has the guest's QEMU take the parts, and commits how consistent they are.
func (r *Runner) takeFromDomain(ctx context.Context, h hypervisor.Host, parts []journal.Part) error {
	var copies []hypervisor.DiskCopy
	token := r.lastAttempt()
	for _, p := range parts {
		to := cmp.Or(p.Overlay, p.Scratch, p.To)
		copies = append(copies, hypervisor.DiskCopy{Path: p.Path, To: to.Path(), Overlays: p.IsBase()})
	}
	power, err := r.power(ctx, r.inst.Host)
	if err == nil && power == hypervisor.PowerRunning && hypervisor.CountKinds(copies) > 1 {
		err = r.commitStep(ctx, journal.StepPausing+token)
	}
	if err != nil {
		return err
	}
	var quiesced bool
	progress := func(now hypervisor.JobProgress) { r.reporter().ReportBytes("copying its disks", now) }
	if len(parts) == 1 && !parts[0].IsInstant() && !disk.AreFiles(parts[0].To.Pool) {
		quiesced, err = h.CopyDisk(ctx, r.inst.UUID, copies[0].Path, copies[0].To, 0, progress)
	} else {
		quiesced, err = h.SnapshotDisks(ctx, r.diskOwner(), copies, progress)
	}
	if err == nil {
		err = r.noteOverlaysNeeded(ctx)
	}
	switch {
	case err != nil || power == hypervisor.PowerOff:
		return err
	case quiesced:
		return r.commitStep(ctx, stepQuiesced+" "+token)
	}
	return r.commitStep(ctx, stepUnquiesced+" "+token)
}

// deleteParts resumes a guest that the latest attempt may have left paused, retires the files of all attempts, and merges
// their overlays.
func deleteParts(ctx context.Context, r *Runner) error {
	if len(r.journal().Attempts()) == 0 {
		return nil
	}
	if token := r.lastAttempt(); r.isCommitted(journal.StepPausing+token) && !r.isCommitted(journal.StepCopied+token) {
		h, err := r.claimedHost(ctx, r.inst.Host)
		if err == nil {
			err = h.ResumeDomain(ctx, r.inst.UUID)
		}
		if err != nil && !isAnyOf(err, hypervisor.ErrState, hypervisor.ErrNotFound) {
			return err
		}
	}
	if err := retireFiles(ctx, r); err != nil {
		return err
	}
	return r.mergeOverlays(ctx)
}

func verifyParts(ctx context.Context, r *Runner) error {
	token := r.lastAttempt()
	s := &state.DiskSnapshot{Host: r.inst.Host, UUID: r.inst.UUID, Still: r.isCommitted(stepQuiesced + " " + token)}
	s.Running = s.Still || r.isCommitted(stepUnquiesced+" "+token)
	if r.op.Volume != nil {
		s.UUID = r.op.Volume.UUID
	}
	for _, p := range r.journal().Parts(token) {
		taken := state.SnapshotPart{Pool: p.To.RecordedPool(), Disk: p.Snapshot(), Of: state.BackupDisk{
			Name: p.Name, Path: p.Path, Volume: p.Volume.UUID, Serial: p.Volume.Serial, Bytes: p.Bytes,
			FirstPath: p.FirstPath,
		}}
		taken.Image, taken.Boot = r.env.Record.State().ImageOfDisk(r.inst, p.Disk), p.Volume.Boot
		if recorded := r.inst.Disks[p.Index].Bytes; recorded > 0 { // It must fit the disk again, though LVM rounds up.
			taken.Of.Bytes = min(p.Bytes, recorded)
		}
		if p.IsBase() {
			if err := r.sealBase(ctx, p, &taken); err != nil {
				return fmt.Errorf("%s: %w", p.Name, err)
			}
		} else if !p.IsInstant() && !r.op.Snapshot.Temporary {
			read, err := r.verifyCopy(ctx, p.To, taken.Disk, transfer.Pieces)
			if err != nil {
				return fmt.Errorf("%s: %w", p.Name, err)
			}
			taken.Of.Digest, taken.Of.FileBytes = read.Digest, read.FileBytes
		}
		s.Parts = append(s.Parts, taken)
	}
	r.snapshot = s.WithParts(r.inst.Host, s.Parts)
	return r.noteGuest(ctx)
}
