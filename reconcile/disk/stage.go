package disk

import (
	"cmp"
	"context"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// CopyFrom has the host give the volume, which has a format, the content of another; see hypervisor.RawPools.
func (at Ref) CopyFrom(
	ctx context.Context, h hypervisor.RawPools, from hypervisor.Content, format string, progress Progress,
) error {
	c := hypervisor.VolumeCopy{From: from, To: hypervisor.Content{Path: at.Path(), Format: format}}
	return h.CopyVolume(ctx, at.Copier(), c, func(now hypervisor.SendProgress) { progress.report(now.Done, now.Total) })
}

// Load fills the volume, which load names, from the files of a backup; see hypervisor.Loads.
func (at Ref) Load(ctx context.Context, h hypervisor.Loads, load hypervisor.LoadRequest, zeroing Progress) error {
	return h.LoadCopies(ctx, at.Copier(), load,
		func(now hypervisor.JobProgress) { zeroing.report(now.BytesDone, now.BytesTotal) })
}

// EndCopy ends a Load or a CopyFrom whose caller is gone.
func (at Ref) EndCopy(ctx context.Context, h Host) error {
	return h.EndCopy(ctx, at.Copier())
}

// Copier returns the UUID of copies into the volume. Each of them thus ends the one before, and no other.
func (at Ref) Copier() string {
	s := hashedName(at.Path())
	return s[:8] + "-" + s[8:12] + "-" + s[12:16] + "-" + s[16:20] + "-" + s[20:]
}

// FileBeside refers to a file that goes with the volume, in a pool that holds files.
func (at Ref) FileBeside(name string) Ref {
	if TraitsOf(at.Pool).Files {
		return at.Sibling(name)
	}
	return Named(at.Host, HostPool(at.RecordedPool().FilePool()), name)
}

// stage refers to the file through which an image gets into a volume that is no file.
func (at Ref) stage() Ref { return at.FileBeside("np-" + hashedName(at.Path()) + ".layer") }

// DropStage deletes the temporary file that an interrupted upload of an image into the volume has left on a host.
func (at Ref) DropStage(ctx context.Context, h Host) error {
	if TraitsOf(at.Pool).Files {
		return nil
	}
	if err := at.EndCopy(ctx, h); err != nil {
		return err
	}
	return Delete(ctx, h, at.stage().Pool, at.stage().Name)
}

// formatIn returns the format in which a pool holds an image of a format.
func formatIn(pool hypervisor.Pool, format string) string {
	if traits := TraitsOf(pool); !traits.Files {
		return traits.Format
	}
	return format
}

// fillThroughStage uploads a file to the host, which converts it into the slot's volume.
func (s slot) fillThroughStage(ctx context.Context, file File, progress Progress) error {
	at := s.ref()
	stage := at.stage()
	if _, err := s.host.EnsurePool(ctx, stage.Pool); err != nil {
		return err
	}
	_, err := stage.Create(ctx, s.host, file.Format, file.VirtualSize)
	if err == nil {
		err = slot{host: s.host, pool: stage.Pool, volume: stage.Name}.fillVolume(ctx, file, progress)
	}
	if err == nil {
		err = file.checkUnchanged() // QEMU opens only what was inspected.
	}
	if err == nil {
		from := hypervisor.Content{Path: stage.Path(), Format: file.Format}
		err = at.CopyFrom(ctx, s.host, from, TraitsOf(s.pool).Format, progress)
	}
	return cmp.Or(err, at.DropStage(ctx, s.host))
}
