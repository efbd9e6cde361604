package lang

import (
	"cmp"
	"strconv"
	"time"

	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/spec"
)

// minBackupInterval is the shortest sensible interval, given that a backup may be a full copy.
const minBackupInterval = time.Minute

const oneDay = 24 * time.Hour

// backupBlock is a backup block as it is written, at the top of the folder or in another block.
type backupBlock struct {
	spec.Backup
	limits   spec.BackupLimits
	disabled bool
	failed   bool // its mistakes are reported
}

var backupTable = newBodyTable("backup block", backupFields...)

var backupFields = []field[backupBlock]{
	newField("enabled", "bool", func(a *arg, b *backupBlock) {
		if enabled, ok := a.boolean(); ok {
			b.disabled = !enabled
		}
	}).withDefaultDoc("true").withDoc("whether backups are made"),
	textField("at", func(b *backupBlock) *string { return &b.At }).withCheck(checkTimeOfDay).
		withDoc("time of day at which backups are due, such as \"01:30\"; \"\" for none"),
	durationField("window", func(b *backupBlock) *time.Duration { return &b.StartWithin }).
		withDefaultDoc("no limit").withDoc("how long after `at` a backup may still begin").
		withCheck(func(a *arg, b *backupBlock) {
			if b.StartWithin < time.Minute || b.StartWithin > oneDay {
				a.invalid("A window lasts from \"1m\" to \"24h\", which lets backups begin at any time.")
			}
		}),
	textField("time_zone", func(b *backupBlock) *string { return &b.TimeZone }).withCheck(checkTimeZone).
		withDefaultDoc(`"UTC"`).withDoc("zone of `at` and of the days that are kept, such as \"Europe/Berlin\""),
	durationField("interval", func(b *backupBlock) *time.Duration { return &b.Interval }).
		withDefaultDoc("\"24h\" with `at`, else required").
		withDoc("how old the last one may be before the next is made; at least 1m").
		withCheck(func(a *arg, b *backupBlock) {
			if b.Interval < minBackupInterval {
				a.invalid(
					"Each time a whole disk may be copied: the least interval is \"1m\", and \"24h\" a usual one.")
			}
		}),
	refField("pool", "pool", func(b *backupBlock) *spec.Address { return &b.Pool }).
		withDoc("pool that keeps backups of all disks").
		withCheck(func(a *arg, b *backupBlock) {
			if p := lookupElement[spec.Pool](a.ev, b.Pool); p != nil && !p.Traits().Files {
				a.invalid("Backups are files, which %s of type %q can't hold. Name a pool of type \"dir\", or a folder.",
					p.Address, p.Type)
			}
		}),
	textField("folder", func(b *backupBlock) *string { return &b.Folder }).
		withDoc("folder on the controller that keeps backups of all disks").withCheck(checkBackupFolder),
	refField("bucket", "bucket", func(b *backupBlock) *spec.Address { return &b.Bucket }).
		withDoc("bucket that keeps backups of all disks"),
	refOrFalse("copy_to", "bucket", func(b *backupBlock) *spec.Address { return &b.CopyTo }).
		withDoc("bucket that gets a copy of each backup; false for none"),
	refOrFalse("encrypt_with", "backup_key", func(b *backupBlock) *spec.Address { return &b.Key }).
		withDoc("key that encrypts the backups and their copies; false leaves that to the bucket"),
	newField("all_disks", "bool", func(a *arg, b *backupBlock) {
		if all, ok := a.boolean(); ok {
			b.AllDisks, b.RootOnly = all, !all
		}
	}).withDefaultDoc("false; required with volumes").
		withDoc("without a place: whether the snapshots take all disks and volumes, or only the root disk"),
	intField("full_every", 1, 100, func(b *backupBlock) *int { return &b.FullEvery }).
		withDefaultDoc("by age and changes").
		withDoc("one of this many backups is full, the others are incremental"),
	intField("keep", 1, 1000, func(b *backupBlock) *int { return &b.Keep }).
		withDefaultDoc(strconv.Itoa(spec.DefaultBackupsKept)).
		withDoc("number of backups or snapshots to keep; the oldest is discarded when a new one is complete"),
	intField("keep_daily", 0, 1000, func(b *backupBlock) *int { return &b.KeepDaily }).
		withDefaultDoc("0").withDoc("number of days whose last backup is kept too"),
	intField("keep_weekly", 0, 1000, func(b *backupBlock) *int { return &b.KeepWeekly }).
		withDefaultDoc("0").withDoc("the same for weeks"),
	intField("keep_monthly", 0, 1000, func(b *backupBlock) *int { return &b.KeepMonthly }).
		withDefaultDoc("0").withDoc("the same for months; without `full_every`, a past month may keep an earlier backup"),
	intField("verify_budget", 1, 1000, func(b *backupBlock) *int { return &b.VerifyBudget }).
		withDefaultDoc(strconv.Itoa(spec.DefaultVerifyBudget)).
		withDoc("how much of its older backups is read again in 30 days, in percent of a full backup"),
	intField("bandwidth", 0, 1<<20, func(b *backupBlock) *int { return &b.BandwidthMiBps }).
		withDefaultDoc("0, no limit").withDoc("limit for each backup, in MiB/s before compression"),
}

// refOrFalse is refField for an inherited reference, which false takes back.
func refOrFalse(name, kind string, at func(*backupBlock) *spec.Address) field[backupBlock] {
	return refField(name, kind, at).orFalse(func(b *backupBlock, _ bool) { *at(b) = "" })
}

func checkTimeOfDay(a *arg, b *backupBlock) {
	if at, err := time.Parse(spec.TimeOfDay, b.At); err == nil {
		b.At = at.Format(spec.TimeOfDay)
	} else if b.At != "" {
		a.invalid("%q isn't a time of day from \"00:00\" to \"23:59\". The zone goes into time_zone, and the "+
			"length of the night into window.", b.At)
	}
}

func checkTimeZone(a *arg, b *backupBlock) {
	if spec.TimeZone(b.TimeZone) == nil {
		a.invalid("%q isn't the name of a time zone, such as \"America/New_York\".%s", b.TimeZone,
			timeZoneHint(b.TimeZone))
	}
}

// copyPlace copies the attributes that say where backups go. A block that has one of them inherits none.
func copyPlace(to, from *spec.Backup) {
	to.Pool, to.Folder, to.Bucket = from.Pool, from.Folder, from.Bucket
}

// nestBackup returns the backup block of a T. The check of T must pass what it stores through resolveBackup.
func nestBackup[T any](doc string, at func(*T) **spec.Backup) nestedBlock[T] {
	return nestedBlock[T]{
		blockInfo: blockInfo{name: "backup", max: 1, doc: doc, schema: backupTable.sch},
		clear:     func(dst *T) { *at(dst) = nil },
		add:       func(ev *evaluator, it *blockItem, sc scope, dst *T) { *at(dst) = ev.overrideBackup(it, sc) },
	}
}

// overrideBackup decodes a nested block over the folder's. The result is empty if backups are disabled.
func (ev *evaluator) overrideBackup(it *blockItem, sc scope) *spec.Backup {
	inherited := ev.defaultBackup()
	b, before := *inherited, ev.errors
	copyPlace(&b.Backup, &spec.Backup{})
	b.StartWithin = 0
	if backupTable.fill(ev, it.content, sc, &b, allItems); !b.HasPlace() {
		copyPlace(&b.Backup, &inherited.Backup)
	}
	if b.At != "" {
		b.StartWithin = cmp.Or(b.StartWithin, inherited.StartWithin)
	}
	if b.HasPlace() && it.content.attr(backupTable.sch, "all_disks") == nil { // It was meant for other guests' snapshots.
		b.AllDisks, b.RootOnly = false, false
	}
	switch {
	case b.disabled:
		if it.content.attr(backupTable.sch, "enabled") == nil {
			ev.warnOnce(it.def, "Backups are not enabled", "The folder's backup block has enabled = false, so this "+
				"one makes no backups. Write enabled = true here, or enabled = false.")
		}
		return &spec.Backup{}
	case ev.errors == before && !b.failed && !it.content.hasBrokenAttr():
		ev.checkBackup(it.def, &b)
	}
	return &b.Backup
}

// checkBackup completes a block whose attributes are valid, and checks their relations.
func (ev *evaluator) checkBackup(at hcl.Range, b *backupBlock) {
	if b.At != "" {
		b.Interval = cmp.Or(b.Interval, oneDay)
	}
	switch {
	case b.Interval == 0:
		ev.reportMissing(at, "Missing argument", `The argument "interval" is required in a backup block that has no `+
			`time of day. Write at = "01:00" for a backup each night, or interval = "6h".`)
	case b.At == "" && b.StartWithin != 0:
		ev.errorOnce(at, "Missing argument", `A window opens at a time of day. Add one, such as at = "01:00".`)
	case b.At != "" && b.Interval%oneDay != 0 && (oneDay%b.Interval != 0 || b.Interval%time.Minute != 0):
		ev.errorOnce(at, "Invalid value for interval", `With a time of day, the interval is whole days or divides a `+
			`day, such as "7d" or "6h". For any other, write at = "".`)
	case b.Pool != "" && b.Folder != "":
		ev.errorOnce(at, "Two places for backups", "A backup block has a pool or a folder, not both.")
	case b.Bucket != "" && (b.Pool != "" || b.Folder != ""):
		ev.errorOnce(at, "Two places for backups", "A backup block has one of pool, folder and bucket. To keep "+
			"the backups in both places, write copy_to instead of bucket.")
	case b.Bucket != "" && b.CopyTo == b.Bucket:
		ev.errorOnce(at, "Invalid value for copy_to", "The backups are in that bucket already. Name another one, or "+
			"write copy_to = false.")
	case b.HasPlace() && b.RootOnly:
		ev.errorOnce(at, "Invalid value for all_disks", "Backups in a pool, a folder or a bucket have all disks. Leave "+
			"all_disks out.")
	case !b.HasPlace() && b.CopyTo+b.Key != "":
		ev.errorOnce(at, "No place for backups", "copy_to and encrypt_with need a pool, a folder or a bucket in the "+
			"backup block. Without one, it takes snapshots.")
	case !b.HasPlace() && b.FullEvery+b.KeepDaily+b.KeepWeekly+b.KeepMonthly > 0:
		ev.errorOnce(at, "No place for backups", "full_every, keep_daily, keep_weekly and keep_monthly need "+
			"a pool or a folder in the backup block. Without one, it takes snapshots.")
	case !b.HasPlace() && b.VerifyBudget > 0:
		ev.errorOnce(at, "No place for backups", "verify_budget needs a pool, a folder or a bucket in the backup block. "+
			"Without one, it takes snapshots.")
	}
}
