package operation

import (
	"context"
	"fmt"

	"github.com/novaplan/novaplan/cluster/state"
)

// describeBackup returns the backup's metadata before anything is copied.
func (r *Runner) describeBackup(ctx context.Context) (state.Backup, error) {
	b := state.Backup{Instance: r.journal().Subject().Address, UUID: r.journal().Subject().UUID, Store: r.backupStore()}
	if err := r.describeSubject(ctx, &b); err != nil {
		return b, err
	}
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
