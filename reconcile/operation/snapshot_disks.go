package operation

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// snapshotDisksSteps take a snapshot of a whole guest, or of one volume. An unattached volume has no domain.
func snapshotDisksSteps() []Step {
	return []Step{
		stampRequestStep(),
		{Name: "take", Does: "After an interruption, resume and thaw the guest, and delete what was begun. Check the " +
			"room. At one instant, take snapshots in the pools that can, and begin full copies in the others.",
			Is: arePartsTaken, Do: takeParts, Undo: deleteParts},
		{Name: "verify", Does: "Verify the sizes of the copies, and record the checksums of files.", Do: verifyParts},
		{Name: "label", Does: "Write the label that identifies the snapshot if the record is lost.", Do: labelSnapshot},
	}
}

// These steps are followed by the token of their attempt.
const (
	stepPausingPrefix = "pausing " // the guest was running, and may have been paused
	stepSizesPrefix   = "sizes "   // and by the sizes of the disks, in JSON
)

// part is a disk, and the snapshot that an attempt takes of it.
type part struct {
	state.NamedDisk
	from, to disk.Ref
	// scratch is the file that a copy passes through, if any: QEMU copies several disks at once only into files.
	scratch disk.Ref
}

func (p part) isInstant() bool { return disk.IsInstant(p.to.Path()) }

func (p part) snapshot() state.Disk {
	return state.Disk{Role: "snapshot", Path: p.to.Path(), Format: disk.TraitsOf(p.to.Pool).Format, Bytes: p.Bytes}
}

// parts returns the disks that the operation takes, with the names and sizes of an attempt.
func (j *Journal) parts(token string) (all []part) {
	disks := slices.DeleteFunc(j.inst.BackedUpDisks(), func(d state.NamedDisk) bool {
		return j.op.Volume != nil && d.Volume.UUID != j.op.Volume.UUID
	})
	var sizes []int64
	for _, text := range j.stepsWith(stepSizesPrefix + token + " ") {
		_ = json.Unmarshal([]byte(text), &sizes) // beginParts has encoded them.
	}
	for n, d := range disks {
		p := part{NamedDisk: d, from: j.refOf(j.inst.Host, d.Disk)}
		p.to = p.from.Snapshot(disk.PartName(j.inst.UUID, token, n))
		if len(disks) > 1 && !p.isInstant() && !areFiles(p.to.Pool) {
			p.scratch = p.to.FileBeside(disk.ScratchName(j.inst.UUID, token, n))
		}
		if n < len(sizes) {
			p.Bytes = sizes[n]
		}
		all = append(all, p)
	}
	return all
}

// arePartsTaken reports whether the latest attempt is complete. commitUndoing keeps a run from coming here after an
// undo has begun to delete it.
func arePartsTaken(_ context.Context, r *Runner) (bool, error) {
	return len(r.attempts()) > 0 && r.isCommitted(stepCopiedPrefix+r.lastAttempt()), nil
}

func takeParts(ctx context.Context, r *Runner) error {
	if err := deleteParts(ctx, r); err != nil {
		return err
	}
	parts, err := r.beginParts(ctx)
	if err == nil {
		err = r.snapshotFirmware(ctx, disk.NameOf(parts[0].to.Path()))
	}
	if err != nil {
		return err
	}
	h, err := r.claimedHost(ctx, r.inst.Host)
	switch p := parts[0]; {
	case err != nil:
	case r.op.Instance != "":
		err = r.takeFromDomain(ctx, h, parts)
	case p.isInstant():
		err = h.SnapshotVolume(ctx, r.inst.UUID, p.to.Path())
	default:
		err = r.fillContent(ctx, content{p.from, p.Format}, content{p.to, p.snapshot().Format})
	}
	for _, p := range parts {
		if err == nil && p.scratch.Name != "" {
			err = r.fillContent(ctx, content{p.scratch, disk.CopyFormat}, content{p.to, p.snapshot().Format})
		}
		if err == nil && p.scratch.Name != "" {
			err = r.deleteFile(ctx, p.scratch)
		}
	}
	if err != nil {
		return err
	}
	return r.commitStep(ctx, stepCopiedPrefix+r.lastAttempt())
}

// beginParts checks the room, commits an attempt, and creates its empty volumes.
func (r *Runner) beginParts(ctx context.Context) ([]part, error) {
	var sizes []int64
	needs := map[hypervisor.Pool][]state.Disk{}
	for _, p := range r.parts("") {
		bytes, err := r.measureDisk(ctx, p.Disk)
		if err != nil {
			return nil, fmt.Errorf("disk %s: %w", p.Name, err)
		}
		sizes = append(sizes, bytes)
		for _, at := range p.volumes() {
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
	err := r.commitStep(ctx, stepSizesPrefix+r.lastAttempt()+" "+string(text))
	parts := r.parts(r.lastAttempt())
	for _, p := range parts {
		for _, at := range p.volumes() {
			if err == nil {
				err = r.createEmpty(ctx, at, disk.TraitsOf(at.Pool).Format, p.Bytes)
			}
		}
	}
	return parts, err
}

// volumes returns the volumes that have to be created for the part.
func (p part) volumes() []disk.Ref {
	switch {
	case p.isInstant():
		return nil
	case p.scratch.Name == "":
		return []disk.Ref{p.to}
	}
	return []disk.Ref{p.to, p.scratch}
}

// takeFromDomain has the guest's QEMU take the parts, and commits how consistent they are.
func (r *Runner) takeFromDomain(ctx context.Context, h hypervisor.Host, parts []part) error {
	var copies []hypervisor.DiskCopy
	instant, token := 0, r.lastAttempt()
	for _, p := range parts {
		copies = append(copies, hypervisor.DiskCopy{Path: p.Path, To: cmp.Or(p.scratch, p.to).Path()})
		if p.isInstant() {
			instant++
		}
	}
	power, err := r.power(ctx, r.inst.Host)
	if err == nil && power == hypervisor.PowerRunning && instant > 0 && instant < len(parts) {
		err = r.commitStep(ctx, stepPausingPrefix+token)
	}
	if err != nil {
		return err
	}
	var quiesced bool
	progress := func(now hypervisor.JobProgress) { r.reportBytes("copying its disks", now) }
	if len(parts) == 1 && instant == 0 && !areFiles(parts[0].to.Pool) {
		quiesced, err = h.CopyDisk(ctx, r.inst.UUID, copies[0].Path, copies[0].To, progress)
	} else {
		quiesced, err = h.SnapshotDisks(ctx, r.inst.UUID, copies, progress)
	}
	switch {
	case err != nil || power == hypervisor.PowerOff:
		return err
	case quiesced:
		return r.commitStep(ctx, stepQuiesced+" "+token)
	}
	return r.commitStep(ctx, stepUnquiesced+" "+token)
}

// deleteParts resumes a guest that the latest attempt may have left paused, and retires the files of all attempts.
func deleteParts(ctx context.Context, r *Runner) error {
	if len(r.attempts()) == 0 {
		return nil
	}
	if token := r.lastAttempt(); r.isCommitted(stepPausingPrefix+token) && !r.isCommitted(stepCopiedPrefix+token) {
		h, err := r.claimedHost(ctx, r.inst.Host)
		if err == nil {
			err = h.ResumeDomain(ctx, r.inst.UUID)
		}
		if err != nil && !isAnyOf(err, hypervisor.ErrState, hypervisor.ErrNotFound) {
			return err
		}
	}
	return retireFiles(ctx, r)
}

func verifyParts(ctx context.Context, r *Runner) error {
	token := r.lastAttempt()
	s := &state.DiskSnapshot{Host: r.inst.Host, UUID: r.inst.UUID, Still: r.isCommitted(stepQuiesced + " " + token)}
	s.Running = s.Still || r.isCommitted(stepUnquiesced+" "+token)
	if r.op.Volume != nil {
		s.UUID = r.op.Volume.UUID
	}
	for _, p := range r.parts(token) {
		taken := state.SnapshotPart{Pool: p.to.RecordedPool(), Disk: p.snapshot(), Of: state.BackupDisk{
			Name: p.Name, Path: p.Path, Volume: p.Volume.UUID, Serial: p.Volume.Serial, Bytes: p.Bytes,
			FirstPath: p.FirstPath,
		}}
		taken.Image, taken.Boot = r.env.Record.State().ImageOfDisk(r.inst, p.Disk), p.Volume.Boot
		if recorded := r.inst.Disks[p.Index].Bytes; recorded > 0 { // It must fit the disk again, though LVM rounds up.
			taken.Of.Bytes = min(p.Bytes, recorded)
		}
		if !p.isInstant() && !r.op.Snapshot.Temporary {
			read, err := r.verifyOnHost(ctx, p.to.Pool, taken.Disk)
			if err != nil {
				return fmt.Errorf("%s: %w", p.Name, err)
			}
			taken.Of.Digest, taken.Of.FileBytes = read.Digest, read.FileBytes
		}
		s.Parts = append(s.Parts, taken)
		if len(s.Parts) == 1 || s.Pool.Shared && !taken.Pool.Shared {
			s.Pool, s.Disk, s.FileBytes = taken.Pool, taken.Disk, taken.Of.FileBytes
		}
	}
	r.snapshot = s
	return r.noteGuest(ctx)
}
