package lang

import (
	"strconv"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// minBackupInterval is the shortest sensible interval, given that a backup may be a full copy.
const minBackupInterval = time.Minute

var backupTable = newBodyTable("backup block",
	durationField("interval", func(b *spec.Backup) *time.Duration { return &b.Interval }).
		mandatory().withDoc("how old the last one may be before the next is made; at least 1m").
		withCheck(func(a *arg, b *spec.Backup) {
			if b.Interval < minBackupInterval {
				a.invalid(
					"Each time a whole disk may be copied: the least interval is \"1m\", and \"24h\" a usual one.")
			}
		}),
	refField("pool", "pool", func(b *spec.Backup) *spec.Address { return &b.Pool }).
		withDoc("pool that keeps backups of all disks").
		withCheck(func(a *arg, b *spec.Backup) {
			if p := lookupElement[spec.Pool](a.ev, b.Pool); p != nil && !p.Traits().Files {
				a.invalid("Backups are files, which %s of type %q can't hold. Name a pool of type \"dir\", or a folder.",
					p.Address, p.Type)
			}
		}),
	textField("folder", func(b *spec.Backup) *string { return &b.Folder }).
		withDoc("folder on the controller that keeps backups of all disks").
		withCheck(func(a *arg, b *spec.Backup) {
			if err := spec.CheckBackupFolder(b.Folder, a.ev.tenant); err != nil {
				a.invalid("%q can't keep backups: %s.", b.Folder, err)
			}
		}),
	intField("full_every", 1, 100, func(b *spec.Backup) *int { return &b.FullEvery }).
		withDefaultDoc(strconv.Itoa(spec.DefaultFullEvery)).
		withDoc("one of this many backups is full, the others are incremental"),
	intField("keep", 1, 1000, func(b *spec.Backup) *int { return &b.Keep }).
		withDefaultDoc(strconv.Itoa(spec.DefaultBackupsKept)).
		withDoc("number of backups or snapshots to keep; the oldest is discarded when a new one is complete"),
	intField("keep_daily", 0, 1000, func(b *spec.Backup) *int { return &b.KeepDaily }).
		withDefaultDoc("0").withDoc("number of days whose last backup is kept too"),
	intField("keep_weekly", 0, 1000, func(b *spec.Backup) *int { return &b.KeepWeekly }).
		withDefaultDoc("0").withDoc("the same for weeks"),
	intField("keep_monthly", 0, 1000, func(b *spec.Backup) *int { return &b.KeepMonthly }).
		withDefaultDoc("0").withDoc("the same for months"),
)

func newBackup() spec.Backup { return spec.Backup{Keep: spec.DefaultBackupsKept} }

func addBackup(a *arg, i *spec.Instance, _ string, b spec.Backup) {
	switch i.Backup = &b; {
	case a.broken:
		return
	case b.Pool != "" && b.Folder != "":
		a.ev.errorOnce(a.rng, "Two places for backups", "A backup block has a pool or a folder, not both.")
	case !b.Elsewhere() && b.FullEvery+b.KeepDaily+b.KeepWeekly+b.KeepMonthly > 0:
		a.ev.errorOnce(a.rng, "No place for backups", "full_every, keep_daily, keep_weekly and keep_monthly need "+
			"a pool or a folder in the backup block. Without one, it takes snapshots of the root disk.")
	default:
		return
	}
	a.failed = true
}
