package spec

import (
	"cmp"
	"time"
)

const day = 24 * time.Hour

// BackupSchedule computes the times of a backup block. A start is a time at which backups may become due: the block's
// time of day, and every interval after that if the interval is shorter than a day. Starts follow the zone's clocks, so
// they drift neither with late backups nor with daylight saving time. Without a time of day, every instant is a start.
type BackupSchedule struct {
	interval, window time.Duration
	step             time.Duration // between two starts; 0 without a time of day
	at               time.Duration // after midnight
	zone             *time.Location
}

// Schedule returns the block's schedule.
func (b *Backup) Schedule() BackupSchedule {
	s := BackupSchedule{interval: b.Interval, zone: time.UTC}
	if b.TimeZone != "" {
		s.zone = cmp.Or(TimeZone(b.TimeZone), time.UTC)
	}
	if at, err := time.Parse(TimeOfDay, b.At); err == nil {
		s.at = time.Duration(at.Hour()*60+at.Minute()) * time.Minute
		s.step = min(max(b.Interval, time.Minute), day)
		if b.StartWithin < s.step {
			s.window = b.StartWithin
		}
	}
	return s
}

// start returns the n-th start since 1970. One that the clocks skip is late by the length of their leap.
func (s BackupSchedule) start(n int64) time.Time {
	want := time.Unix(0, 0).UTC().Add(s.at + time.Duration(n)*s.step)
	t := time.Date(want.Year(), want.Month(), want.Day(), want.Hour(), want.Minute(), want.Second(), 0, s.zone)
	return t.Add(max(0, want.Sub(s.clockAt(t)))).UTC()
}

// clockAt returns what the zone's clocks show at t, as a time in UTC.
func (s BackupSchedule) clockAt(t time.Time) time.Time {
	_, offset := t.In(s.zone).Zone()
	return t.UTC().Add(time.Duration(offset) * time.Second)
}

// latest returns the number of the last start that isn't after t.
func (s BackupSchedule) latest(t time.Time) int64 {
	const longestLeap = 2 * time.Hour
	since := min(max(s.clockAt(t).Sub(time.Unix(0, 0)), 0), 250*365*day) // A Duration must not overflow.
	n := int64((since + longestLeap - s.at) / s.step)
	for n > 0 && s.start(n).After(t) {
		n--
	}
	return n
}

// DueAfter returns when the backup after one that was made at last is due.
func (s BackupSchedule) DueAfter(last time.Time) time.Time {
	if s.step == 0 {
		return last.Add(s.interval)
	}
	return s.start(s.latest(last) + max(1, int64(s.interval/s.step)))
}

// Window returns the first span from t on in which backups may begin. closes is zero if they always may.
func (s BackupSchedule) Window(t time.Time) (opens, closes time.Time) {
	if s.window <= 0 {
		return t, time.Time{}
	}
	n := s.latest(t)
	if closes = s.start(n).Add(s.window); t.Before(closes) {
		return t, closes
	}
	return s.start(n + 1), s.start(n + 1).Add(s.window)
}

// IsOpen reports whether a backup may begin at t.
func (s BackupSchedule) IsOpen(t time.Time) bool {
	opens, _ := s.Window(t)
	return opens.Equal(t)
}

// Day returns a time whose date is the day for which a backup made at t is kept. Days begin at the block's time of day,
// so that the backups of a night count for the same day on both sides of midnight.
func (s BackupSchedule) Day(t time.Time) time.Time {
	if s.step == 0 {
		return s.clockAt(t)
	}
	return time.Unix(0, 0).UTC().Add(time.Duration(s.latest(t)) * s.step)
}
