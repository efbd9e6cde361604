package journal

import (
	"encoding/json"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
)

// Part is a disk, and the snapshot that an attempt takes of it.
type Part struct {
	state.NamedDisk
	From, To disk.Ref // the disk and its snapshot
	// Scratch is the file that a copy passes through, if any: QEMU copies several disks at once only into files.
	Scratch disk.Ref
	// Overlay is the file in which the disk goes on, if the snapshot keeps its present one. To is then From.
	Overlay disk.Ref
	base    state.Disk // describes that present file
}

// StepOverlaid is followed by the token of an attempt that lays overlays where they were planned.
const StepOverlaid = "overlaid "

// IsBase reports whether the snapshot keeps the disk's own file.
func (p Part) IsBase() bool { return p.Overlay.Name != "" }

// Layer returns the overlay of a base as a layer over the disk.
func (p Part) Layer() state.Layer { return state.Layer{Base: p.Path, Top: p.Overlay.Path()} }

// IsInstant reports whether the snapshot lies inside the volume of the disk, and is no copy.
func (p Part) IsInstant() bool { return disk.IsInstant(p.To.Path()) }

// Snapshot returns the snapshot in the form that the record takes.
func (p Part) Snapshot() state.Disk {
	d := p.base
	d.Role, d.Path, d.Format, d.Bytes = "snapshot", p.To.Path(), disk.TraitsOf(p.To.Pool).Format, p.Bytes
	return d
}

// Volumes returns the volumes that have to be created for the part.
func (p Part) Volumes() []disk.Ref {
	switch {
	case p.IsInstant(), p.IsBase():
		return nil
	case p.Scratch.Name == "":
		return []disk.Ref{p.To}
	}
	return []disk.Ref{p.To, p.Scratch}
}

// Parts returns the disks that a snapshot of a guest or a volume includes, with the names and sizes of an attempt.
func (j Journal) Parts(token string) []Part {
	return j.PartsWith(token, j.IsCommitted(StepOverlaid+token))
}

// PartsWith is Parts for an attempt that lays the planned overlays, or copies all disks.
func (j Journal) PartsWith(token string, overlays bool) (all []Part) {
	disks := slices.DeleteFunc(j.Instance.BackedUpDisks(), func(d state.NamedDisk) bool {
		if j.Op.Volume != nil {
			return d.Volume.UUID != j.Op.Volume.UUID
		}
		return j.Op.Snapshot != nil && !j.Op.Snapshot.Takes(d.Name)
	})
	var sizes []int64
	for _, text := range j.StepsWith(StepSizes + token + " ") {
		_ = json.Unmarshal([]byte(text), &sizes) // The operation itself has encoded them.
	}
	for n, d := range disks {
		p := Part{NamedDisk: d, From: j.RefOf(j.Instance.Host, d.Disk)}
		p.To = p.From.Snapshot(disk.PartName(j.Instance.UUID, token, n))
		if overlays && (j.Op.Volume != nil || j.Op.Snapshot.Overlays(d.Name)) && d.TakesOverlay(j.Instance.PoolOf(d.Disk)) {
			p.base = j.Instance.AsBase(d.Disk)
			p.To, p.Overlay = p.From, p.From.Sibling(disk.OverlayName(p.base, n, j.Instance.Generation, token))
		}
		if len(disks) > 1 && !p.IsInstant() && !disk.AreFiles(p.To.Pool) {
			p.Scratch = p.To.FileBeside(disk.ScratchName(j.Instance.UUID, token, n))
		}
		if n < len(sizes) {
			p.Bytes = sizes[n]
		}
		all = append(all, p)
	}
	return all
}

// SnapshotFile describes the file into which an attempt copies the root disk, for a snapshot of only that disk.
func (j Journal) SnapshotFile(root state.Disk, token string) state.Disk {
	format := j.Instance.Pool.Traits().Format
	at := j.InPool(j.Instance.Host, disk.WithFormat(disk.SnapshotName(j.Instance.UUID, token), format))
	return state.Disk{Role: root.Role, Path: at.Path(), Format: format, Bytes: root.Bytes}
}

// baseFiles returns the seal of a base, and the overlay if no guest has the disk. That of a guest is a layer.
func (j Journal) baseFiles(p Part, token string, stage Stage) []File {
	seal := sealFile(p.From, token)
	if j.Op.Instance == "" {
		return []File{seal, newFile(p.Overlay, p.Snapshot(), stage, JobTarget|Labelled)}
	}
	seal.traits = JobTarget // The guest may still be frozen, or a copier may have its disks.
	return []File{seal}
}
