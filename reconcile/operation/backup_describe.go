package operation

import (
	"context"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// describeBackup returns the backup's metadata before anything is copied.
func (r *Runner) describeBackup(ctx context.Context) (state.Backup, error) {
	b := state.Backup{Instance: r.journal().Subject().Address, UUID: r.journal().Subject().UUID, Store: r.backupStore()}
	if err := r.describeSubject(ctx, &b); err != nil {
		return b, err
	}
	b.Asked = r.op.Backup.Asked
	r.describeStanding(&b.Guest)
	for _, one := range r.journal().Subject().BackedUpDisks() {
		bytes, err := r.measureDisk(ctx, one.Disk)
		if err != nil {
			return b, fmt.Errorf("disk %s: %w", one.Name, err)
		}
		b.Disks = append(b.Disks, state.BackupDisk{
			Name: one.Name, Path: one.Path, Volume: one.Volume.UUID, Serial: one.Volume.Serial, Bytes: bytes,
			FirstPath: one.FirstPath,
		})
	}
	if len(b.Disks) == 0 {
		return b, fmt.Errorf("%w: %s has no disk", ErrInvalid, r.inst.Address)
	}
	return b, nil
}

// describeStanding notes which fleet has brought the subject back, if any, and the security groups of a guest.
func (r *Runner) describeStanding(g *state.BackupGuest) {
	subject := r.journal().Subject()
	g.RestoredIn = subject.RestoredIn
	if want := r.desired.Index.Instances[subject.Address]; want != nil {
		g.SecurityGroups = want.SecurityGroups
		g.Open = len(want.SecurityGroups) == 0 && (subject.Security == nil || !subject.Security.Closed)
	}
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

// diskOwner names the subject of a backup or a snapshot to its host: the guest, or a volume that no guest has.
func (r *Runner) diskOwner() hypervisor.Owner {
	owner := hypervisor.OfDomain(r.inst.UUID)
	if v := r.op.Volume; v != nil && r.op.Instance == "" && v.UUID == owner.UUID {
		owner.Lone = &hypervisor.Content{Path: v.Path, Format: v.Format}
	}
	return owner
}
