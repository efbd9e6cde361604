package state

import (
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// A backup needs its guest only while it reads the disks. The record then takes the instance and the volume out of the
// operation, so that no rule about a guest's operations applies to it any more. The operation gets them back when it
// ends, for the history.

// StepReadPrefix, followed by the ID of the new backup, is committed once the disks are read. It releases the guest and
// the host's turn. The operation keeps From only if that host has yet to write the backup into a pool.
const StepReadPrefix = "disks read "

// StepStored is committed by a released operation once its backup is recorded and its temporary files are gone. From
// then on it has no host.
const StepStored = "backup stored"

// Released is what the operation of a backup remembers of the guest that it has let go.
type Released struct {
	ID string `json:"id"` // of the new backup
	// Guest has the identity, host, pool and disks that the instance had. It stands for Volume if no guest had that.
	Guest  Instance `json:"guest"`
	Volume *Volume  `json:"volume,omitempty"` // if only that is backed up
	Pinned bool     `json:"pinned,omitempty"` // the guest has lost the disks since; see pinBackups
}

// UUID returns that of the instance or volume which is backed up.
func (r *Released) UUID() string {
	if r.Volume != nil {
		return r.Volume.UUID
	}
	return r.Guest.UUID
}

// address returns the operation's subject. No other operation has it, so that none waits for this one.
func (r *Released) address() spec.Address {
	return spec.NewAddress("new_backup", r.ID).In(r.Guest.Address.Tenant())
}

// IsReleased reports whether an open operation makes a backup, and has let its guest go.
func (o *Operation) IsReleased() bool {
	return o.Backup != nil && o.Backup.Released != nil && !o.Phase.Final()
}

// IsStoring reports whether a released operation has yet to commit StepStored.
func (o *Operation) IsStoring() bool { return o.IsReleased() && !o.hasStep(StepStored) }

// IsStored reports whether a released operation has only uploads and pruning left.
func (o *Operation) IsStored() bool { return o.IsReleased() && o.hasStep(StepStored) }

// ReadsForBackup reports whether an operation is a backup or a scheduled snapshot that has not let its guest go.
func (o *Operation) ReadsForBackup() bool { return o.isBackupOrScheduledSnapshot() && !o.IsReleased() }

// WithGuest returns the operation as people know it: a released one with its instance, volume and host.
func (o *Operation) WithGuest() *Operation {
	if !o.IsReleased() {
		return o
	}
	was, op := o.Backup.Released, *o
	op.Backup = new(*o.Backup)
	op.Volume, op.From, op.Backup.Released = was.Volume, was.Guest.Host, nil
	if was.Volume == nil || was.Volume.UUID != was.Guest.UUID {
		op.Instance = was.Guest.Address
	}
	return &op
}

// OpenUnreleased is OpenOperations without the released ones, whose uploads may take days.
func (st State) OpenUnreleased() int { return st.index.open - st.index.released }

// StoringBackups returns the instances and volumes whose new backups are read, but not stored yet.
func (st State) StoringBackups() map[spec.Address]bool {
	storing := map[spec.Address]bool{}
	for _, op := range st.Running() {
		if op.IsStoring() {
			storing[op.BackedUp()] = true
		}
	}
	return storing
}

// IsStoringBackupOf reports whether StoringBackups has an address.
func (st State) IsStoringBackupOf(a spec.Address) bool {
	return st.index.released > 0 && st.StoringBackups()[a]
}

// IsPoolWritingFull reports whether hosts are writing as many read backups into pools as the fleet has turns. No
// further one begins then, because a local copy is quick, and all hosts would otherwise write to one NAS at once.
func (st State) IsPoolWritingFull(limits spec.BackupLimits) bool {
	writing := 0
	for _, op := range st.Running() {
		if op.IsStoring() && op.From != "" {
			writing++
		}
	}
	return writing >= limits.ParallelTotal
}

// pinStoring has the backups of a UUID pinned that are read, but not recorded yet.
func (t *transition) pinStoring(uuid string) {
	for _, op := range t.Running() {
		if op.IsStoring() && op.Backup.Released.UUID() == uuid {
			next := *op
			next.Backup = new(*op.Backup)
			next.Backup.Released = new(*op.Backup.Released)
			next.Backup.Released.Pinned = true
			t.setOperation(&next)
		}
	}
}

// noteBackupStep applies the steps StepReadPrefix and StepStored, and pins a new backup as pinStoring has asked.
func (t *transition) noteBackupStep(c *Step) {
	op, _ := t.Operations.Get(c.Operation)
	if t.Level < levelDrift || !op.IsBackup() {
		return
	}
	if op.IsStoring() && op.Backup.Released.Pinned {
		if b, ok := t.Backups.Get(op.Backup.Released.ID); ok && !b.Pinned {
			pinned := *b
			pinned.Pinned = true
			t.Backups = t.Backups.With(b.ID, &pinned)
		}
	}
	if id, ok := strings.CutPrefix(c.Step, StepReadPrefix); ok && !op.IsReleased() {
		t.releaseGuest(op, id)
	} else if c.Step == StepStored && op.IsReleased() {
		next := *op
		next.From, next.Cargo = "", nil
		t.setOperation(&next)
	}
}

func (t *transition) releaseGuest(op *Operation, id string) {
	was := &Released{ID: id, Volume: op.Volume}
	if now, ok := t.Volumes.Get(string(op.BackedUp())); ok && op.Volume != nil && now.UUID == op.Volume.UUID {
		was.Volume = new(*op.Volume) // An earlier operation of the same plan may have moved it.
		was.Volume.Pool, was.Volume.Path, was.Volume.Format = now.Pool, now.Path, now.Format
	}
	in, ok := t.Instances.Get(string(op.Instance))
	if ok {
		was.Guest = Instance{
			Address: in.Address, Name: in.Name, UUID: in.UUID, Host: in.Host, Pool: in.Pool, Disks: in.Disks,
		}
	} else if op.Volume != nil {
		was.Guest = *was.Volume.AsInstance()
		was.Guest.Host = op.From
	}
	for _, failed := range t.UnstoredBackups(was.UUID()) { // The operation has just dropped their bitmaps.
		next := *failed
		next.Backup = new(*failed.Backup)
		next.Backup.Released = nil
		t.setOperation(&next)
	}
	next := *op
	next.Backup = new(*op.Backup)
	next.Instance, next.Volume, next.From, next.Backup.Released = "", nil, was.Guest.Host, was
	if !op.Backup.Store.InPool() {
		next.From, next.Cargo = "", nil
	}
	t.setOperation(&next)
	if ok && in.Phase == Frozen { // An earlier run has frozen it, and the operation's end won't thaw it.
		t.freeze(&Freeze{Instance: in.Address, Thaw: true})
	}
}

// asEnded returns an open operation as the record keeps it after its end.
func (o *Operation) asEnded() Operation {
	op := *o.WithGuest()
	if o.IsStoring() {
		op.Backup.Released = o.Backup.Released
	}
	return op
}

// UnstoredBackups returns the operations that have ended between reading and storing a backup of the instance or volume
// with a UUID. Each has left a bitmap in the disks, which the next backup removes.
func (st State) UnstoredBackups(uuid string) (ops []*Operation) {
	for _, op := range st.Operations.All() {
		if op.Phase.Final() && op.Backup != nil && op.Backup.Released != nil && op.Backup.Released.UUID() == uuid {
			ops = append(ops, op)
		}
	}
	return ops
}

// hasLeftBitmap reports whether an operation that has ended is the only record of a bitmap in an existing disk.
func (st State) hasLeftBitmap(op *Operation) bool {
	if op.Backup == nil || op.Backup.Released == nil {
		return false
	}
	in, ok := st.BackupSubject(op.BackedUp())
	return ok && in.UUID == op.Backup.Released.UUID()
}

// checkStoring makes an operation wait for the backups that are being stored. The next backup of the same guest needs
// its parent, and a host is not released while it writes one.
func (t *transition) checkStoring(op *Operation) *Refusal {
	if t.index.released == 0 || !op.IsBackup() && op.Action != Unclaim {
		return nil
	}
	subject, exists := t.BackupSubject(op.BackedUp())
	for _, other := range t.Running() {
		switch {
		case !other.IsStoring():
		case op.Action == Unclaim && other.From == op.From:
			return refuse(NotReady, "%s is storing a backup of %s", op.From, other.BackedUp())
		case exists && other.Backup.Released.UUID() == subject.UUID:
			return refuse(LimitReached, "the last backup of %s is still being stored", op.BackedUp())
		}
	}
	return nil
}

// sharesBackups reports whether a released operation may read or delete one of the backups with these IDs.
func (st State) sharesBackups(released *Operation, ids []string) bool {
	uuid := released.Backup.Released.UUID()
	u, _ := st.Unfinished.Get(uuid)
	return slices.ContainsFunc(ids, func(id string) bool {
		b, ok := st.Backups.Get(id)
		return ok && b.UUID == uuid || u != nil && u.ID == id
	})
}
