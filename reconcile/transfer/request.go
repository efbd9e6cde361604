package transfer

import (
	"cmp"
	"context"

	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Request describes one copy.
type Request struct {
	From Source
	// To is the target, and Format its format. The caller has committed its name, and deletes it after a failure.
	To     disk.Ref
	Format string
	// Create makes the empty target. Without it, the target must exist already.
	Create CreateFunc
	// Bytes is the least size of the disk in a target that is created.
	Bytes int64
	// Exact keeps the source's bytes if both pools hold files, and with them its checksum, snapshots and bitmaps.
	Exact bool
	// Backing is the path of the source's backing image in the target's pool. With it, an exact copy of an overlay stays
	// an overlay. Without it, the backing files are merged into the copy.
	Backing string
	// DropsMarks makes the marks of backups invalid in a copy that keeps the bytes of a qcow2 file.
	DropsMarks bool
	// Resumable lets a restore commit its progress, and go on from that if it gets the same target again; see IsResumable.
	Resumable bool
	// Small is set for a config drive.
	Small bool
}

// CreateFunc creates an empty volume with the format and size of like, and as an overlay if like has a BackingPath.
type CreateFunc func(ctx context.Context, at disk.Ref, like hypervisor.Volume) error

// Source is a disk to copy: one volume, or the files of a backup with the newest first.
type Source struct {
	Name string // for messages
	// Files are what a host can open. They are all in one pool.
	Files []File
	// Stored are the files of a backup as the controller reads them. Files may be the same ones.
	Stored []StoredFile
	// Detour says why there are no Files although a host keeps the backup.
	Detour Detour
	// ReadOnly lets others read the Files meanwhile. Otherwise QEMU's lock keeps a guest from starting on them.
	ReadOnly bool
	// Digest, if set, is the recorded digest of the only file. Run returns ErrGone or ErrChanged unless that has it.
	Digest string
	// Verify, if set, checks the Files of a backup from first to before end, before a host opens them.
	Verify func(ctx context.Context, first, end int) error
}

// File is a volume and what is known of it. Its Format and Bytes must be those that the guest has; see disk.Unmask.
type File struct {
	At disk.Ref
	hypervisor.Volume
}

// Volume returns the source that is one volume.
func Volume(at disk.Ref, v hypervisor.Volume) Source {
	return Source{Name: at.Name, Files: []File{{at, v}}}
}

// top returns the format and the size of the disk.
func (s Source) top() hypervisor.Volume {
	if len(s.Files) > 0 {
		return s.Files[0].Volume
	}
	return hypervisor.Volume{Format: disk.CopyFormat, Bytes: s.Stored[0].Bytes}
}

// Detour says why the data is known to go through the controller, before any host has been asked. It is empty for a
// backup that no host keeps.
func (req Request) Detour() Detour { return req.detourOn(Choose(req.facts())) }

func (req Request) detourOn(r Route) Detour {
	if req.needsSHA256() {
		return OldDigest
	}
	return cmp.Or(r.Detour, req.From.Detour)
}

func (req Request) needsSHA256() bool {
	return req.From.Digest != "" && AlgorithmOf(req.From.Digest) == SHA256
}

// facts returns the facts of a copy, supposing that the record and the hosts have all abilities.
func (req Request) facts() Facts {
	from, top := req.From, req.From.top()
	f := Facts{
		From: End{true, top.Format}, To: End{disk.AreFiles(req.To.Pool), req.Format},
		OnHost: len(from.Files) > 0, AtController: len(from.Stored) > 0,
		Exact: req.Exact, Small: req.Small, NeedsSHA256: req.needsSHA256(),
		Long: len(from.Stored) > mostMerged, MayLoad: true,
	}
	if f.OnHost {
		f.From.IsFile, f.Reach = disk.AreFiles(from.Files[0].At.Pool), reachOf(from.Files[0].At, req.To)
	}
	switch {
	case len(from.Stored) > 1:
		f.Shape = Increments
	case len(from.Stored) == 1:
		f.Shape = FullBackup
	case top.BackingPath != "" && req.Backing != "":
		f.Shape = Overlay
	case top.BackingPath != "":
		f.Shape = Chain
	}
	return f
}

func reachOf(from, to disk.Ref) Reach {
	switch {
	case from.Host == to.Host || from.Pool.Shared:
		return TargetHost
	case to.Pool.Shared:
		return SourceHost
	}
	return Apart
}
