package spec

import (
	"cmp"
	"errors"
	"path"
	"slices"
	"strings"
	"time"
	"unicode"
)

// DefaultFullEvery is the least length of a chain of backups whose block sets none. The end of such a chain follows
// from its age and its changes.
const DefaultFullEvery = 7

// Backup is the schedule of an instance's backups. With a Pool, a Folder or a Bucket they hold all its disks.
// Otherwise they are snapshots, and FullEvery and the periods don't apply.
type Backup struct {
	Interval time.Duration `json:"interval"` // time between two backups
	Keep     int           `json:"keep"`     // the newest ones
	Pool     Address       `json:"pool,omitempty"`
	Folder   string        `json:"folder,omitempty"` // on the controller; see CheckBackupFolder
	Bucket   Address       `json:"bucket,omitempty"`
	CopyTo   Address       `json:"copy_to,omitempty"`      // a bucket that gets a copy of each backup
	Key      Address       `json:"encrypt_with,omitempty"` // a BackupKey; "" leaves that to each bucket
	// FullEvery is the most backups in a chain, its full one included. For 0, see DefaultFullEvery.
	FullEvery int `json:"full_every,omitempty"`
	// The last backup of this many days, weeks and months is kept too. Periods without a backup don't count.
	KeepDaily   int `json:"keep_daily,omitempty"`
	KeepWeekly  int `json:"keep_weekly,omitempty"`
	KeepMonthly int `json:"keep_monthly,omitempty"`
	// VerifyBudget limits the reading of older backups in 30 days, in percent of a full one; 0 means DefaultVerifyBudget.
	VerifyBudget int `json:"verify_budget,omitempty"`

	// AllDisks makes the snapshots take all disks. RootOnly is set if the block says that they don't.
	AllDisks bool `json:"all_disks,omitempty"`
	RootOnly bool `json:"root_only,omitempty"`

	// At is the time of day at which backups are due, in the layout TimeOfDay. With "", they are due one Interval after
	// the last. See BackupSchedule.
	At             string        `json:"at,omitempty"`
	StartWithin    time.Duration `json:"window,omitempty"`    // how long after At one may begin; 0: at any time
	TimeZone       string        `json:"time_zone,omitempty"` // see the function TimeZone; "": UTC
	BandwidthMiBps int           `json:"bandwidth,omitempty"` // of each backup; 0: no limit
}

// DefaultVerifyBudget is the default of Backup.VerifyBudget.
const DefaultVerifyBudget = 200

// VerifyPercent returns VerifyBudget or its default.
func (b *Backup) VerifyPercent() int { return cmp.Or(b.VerifyBudget, DefaultVerifyBudget) }

// TimeOfDay is the layout of Backup.At.
const TimeOfDay = "15:04"

// DefaultBackupsAtOnce is the default of BackupLimits.ParallelTotal.
const DefaultBackupsAtOnce = 10

// BackupLimits holds the parts of the host stack's backup block that bind all stacks.
type BackupLimits struct {
	ParallelPerHost int    `json:"parallel_per_host,omitempty"` // 0: 1
	ParallelTotal   int    `json:"parallel_total,omitempty"`    // 0: DefaultBackupsAtOnce
	BandwidthMiBps  int    `json:"bandwidth,omitempty"`         // the most for a backup of a tenant; 0: no limit
	Source          Source `json:"source,omitzero"`
}

// WithDefaults returns the limits with their defaults filled in.
func (l BackupLimits) WithDefaults() BackupLimits {
	l.ParallelPerHost, l.ParallelTotal = cmp.Or(l.ParallelPerHost, 1), cmp.Or(l.ParallelTotal, DefaultBackupsAtOnce)
	return l
}

// MinTenantBandwidth is the MiB/s below which a tenant can't slow its backups, because others wait for their turns.
const MinTenantBandwidth = 50

// BandwidthOf returns the MiB/s that a backup of a block may use, or 0 for no limit. A tenant's own setting counts only
// between MinTenantBandwidth and the fleet's, which prevails. rules may be nil.
func (l BackupLimits) BandwidthOf(block Address, rules *Backup) int {
	switch {
	case rules != nil && block.Tenant() == "":
		return rules.BandwidthMiBps
	case rules == nil || rules.BandwidthMiBps == 0:
		return l.BandwidthMiBps
	}
	own := max(rules.BandwidthMiBps, MinTenantBandwidth)
	return min(own, cmp.Or(l.BandwidthMiBps, own))
}

// HasPlace reports whether the backups have a place of their own. b may be nil.
func (b *Backup) HasPlace() bool {
	return b != nil && (b.Pool != "" || b.Folder != "" || b.Bucket != "")
}

// KeepsLessThan reports whether the rules have backups deleted sooner than earlier ones did. Either may be nil.
func (b *Backup) KeepsLessThan(was *Backup) bool {
	return b.HasPlace() && was.HasPlace() && (b.Keep < was.Keep || b.KeepDaily < was.KeepDaily ||
		b.KeepWeekly < was.KeepWeekly || b.KeepMonthly < was.KeepMonthly ||
		float64(b.Interval)*float64(b.Keep) < float64(was.Interval)*float64(was.Keep))
}

// ChoosesDisks reports whether the block says which disks its snapshots take. b may be nil.
func (b *Backup) ChoosesDisks() bool { return b != nil && (b.AllDisks || b.RootOnly) }

// References returns pointers to the fields that refer to other blocks; unset ones are "". b may be nil.
func (b *Backup) References() []*Address {
	if b == nil {
		return nil
	}
	return []*Address{&b.Pool, &b.Bucket, &b.CopyTo, &b.Key}
}

// Noun returns what messages call the copies that the block makes: "backup" or "scheduled snapshot".
func (b *Backup) Noun() string {
	if b.HasPlace() {
		return "backup"
	}
	return "scheduled snapshot"
}

// ChainLength returns FullEvery, or else DefaultFullEvery.
func (b *Backup) ChainLength() int { return cmp.Or(b.FullEvery, DefaultFullEvery) }

// Clone returns a copy that may be edited, or nil for nil.
func (b *Backup) Clone() *Backup {
	if b == nil {
		return nil
	}
	return new(*b)
}

// CheckBackupFolder returns an error unless a stack may keep backups in the folder. tenant is "" for the host stack. A
// tenant can only name a folder below its own.
func CheckBackupFolder(folder, tenant string) error {
	switch {
	case folder == "" || len(folder) > 1024 || strings.ContainsFunc(folder, unicode.IsControl):
		return errors.New("a folder has 1 to 1,024 bytes and no control characters")
	case tenant != "" && (path.IsAbs(folder) || strings.ContainsAny(folder, `\:`) ||
		slices.Contains(strings.Split(folder, "/"), "..")):
		return errors.New(`a stack without hosts can't choose a path on the controller: give a name, such as "daily"`)
	}
	return nil
}
