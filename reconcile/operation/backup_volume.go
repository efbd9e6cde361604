package operation

import (
	"context"
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// diskOwner names the subject of a backup to its host: the guest, or a volume that no guest has.
func (r *Runner) diskOwner() hypervisor.Owner {
	owner := hypervisor.OfDomain(r.inst.UUID)
	if v := r.op.Volume; v != nil && r.op.Instance == "" && v.UUID == owner.UUID {
		owner.Lone = &hypervisor.Content{Path: v.Path, Format: v.Format}
	}
	return owner
}

// describeSubject notes in b whether a guest runs on the disks, and what it takes to declare their owner again.
func (r *Runner) describeSubject(ctx context.Context, b *state.Backup) (err error) {
	if r.op.Instance != "" {
		d, err := r.requireDomain(ctx)
		if err != nil {
			return err
		}
		b.Running = d.Power != hypervisor.PowerOff
	}
	if v := r.op.Volume; v == nil {
		b.Guest, err = r.describeGuest(ctx)
	} else if v.Image != nil {
		b.Guest.Properties = v.Image.Properties
	}
	return err
}

// volumeSource returns the disk that is to fill a volume, and the chain of its backup or snapshot.
func (r *Runner) volumeSource() ([]*state.Backup, state.BackupDisk, error) {
	chain, err := r.restoredChain()
	if err != nil {
		return nil, state.BackupDisk{}, err
	}
	if s := r.op.SourceSnapshot(); s != nil {
		p, err := s.Part(r.op.Backup.Disk)
		if s.Disk.Path == "" {
			err = fmt.Errorf("%s is gone", s.Address)
		}
		if err != nil {
			err = fmt.Errorf("%w: %w", ErrInvalid, err)
		}
		return chain, p.Of, err
	}
	at := slices.IndexFunc(chain[0].Disks, func(d state.BackupDisk) bool { return d.Name == r.op.Backup.Disk })
	if at < 0 {
		return nil, state.BackupDisk{}, fmt.Errorf("%w: %s has no disk %s", ErrInvalid, chain[0].ID, r.op.Backup.Disk)
	}
	return chain, chain[0].Disks[at], nil
}
