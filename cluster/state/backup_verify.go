package state

import (
	"cmp"
	"hash/crc32"
	"slices"
	"time"

	"github.com/novaplan/novaplan/spec"
)

const (
	// verifyPeriod is the time that a spec.Backup.VerifyBudget is for. No backup is read twice within it.
	verifyPeriod = 30 * 24 * time.Hour
	// verifyAfter is the age at which a backup is first read again. Guests read their large files on different nights of
	// such a period.
	verifyAfter = 7 * 24 * time.Hour
)

// StoredBytes returns the length of the files of the backup's disks.
func (b *Backup) StoredBytes() (bytes int64) {
	for _, d := range b.Disks {
		bytes += d.StoredBytes
	}
	return bytes
}

// lastTurn returns when the backup was last read. A read that failed counts, or the backup would stay first in line.
func (b *Backup) lastTurn() time.Time {
	if b.Unreadable != "" {
		return b.Tried
	}
	return b.Checked
}

// wasReadAgain reports whether the backup was last read long after it was made.
func (b *Backup) wasReadAgain() bool { return b.lastTurn().Sub(b.At) >= verifyAfter }

// ToVerify returns the older backups whose turn it is to be read after made, those that were read longest ago first.
// It leaves out those in other stores, because one that is out of reach would keep its turn for ever.
//
// Each read uses up the budget of as much time as its bytes are worth, and none begins before earlier ones are paid
// for. So the record needs only the time at which each backup was last read.
func (st State) ToVerify(made *Backup, rules *spec.Backup, now time.Time) (due []*Backup) {
	chain, _ := st.Chain(made)
	budget := float64(chain[len(chain)-1].StoredBytes()) * float64(rules.VerifyPercent()) / 100
	cost := func(b *Backup) time.Duration {
		const mostPeriods = 120 // A guest that has shrunk must not overflow a Duration.
		return time.Duration(min(float64(b.StoredBytes())/max(budget, 1), mostPeriods) * float64(verifyPeriod))
	}
	all := slices.DeleteFunc(st.BackupsOf(made.UUID), func(b *Backup) bool {
		return b.Instance.Tenant() != made.Instance.Tenant() || !b.Store.Same(made.Store)
	})
	slices.SortStableFunc(all, func(a, b *Backup) int {
		return cmp.Or(a.lastTurn().Compare(b.lastTurn()), a.At.Compare(b.At))
	})
	var paidUntil time.Time
	pay := func(at time.Time, b *Backup) {
		if paidUntil.Before(at) {
			paidUntil = at
		}
		paidUntil = paidUntil.Add(cost(b))
	}
	for _, b := range all {
		if b.wasReadAgain() {
			pay(b.lastTurn(), b)
		}
	}
	for _, b := range all {
		if now.Sub(b.At) < verifyAfter || b.wasReadAgain() && now.Sub(b.lastTurn()) < verifyPeriod {
			continue
		}
		if paidUntil.After(now.Add(rules.Interval)) || cost(b) > verifyAfter && !isNightForLargeFiles(made, rules, now) {
			break
		}
		due = append(due, b)
		pay(now, b)
	}
	return due
}

// isNightForLargeFiles is true for one backup of a guest in each verifyAfter. Otherwise guests that began together
// would all read a full backup in the same night.
func isNightForLargeFiles(made *Backup, rules *spec.Backup, now time.Time) bool {
	shift := time.Duration(crc32.ChecksumIEEE([]byte(made.Instance))) * time.Second
	return (time.Duration(now.Unix())*time.Second+shift)%verifyAfter < rules.Interval
}
