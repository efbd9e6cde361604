package spec

import (
	"testing"
	"time"
)

// Every day of a year has one backup, at its time, however late the one before was.
func TestBackupsKeepTheirTimeOfDay(t *testing.T) {
	for _, zone := range []string{"UTC", "Europe/Berlin", "America/New_York", "America/Santiago", "Pacific/Chatham"} {
		for _, at := range []string{"00:00", "01:30", "02:30", "23:30"} {
			s := (&Backup{Interval: day, At: at, StartWithin: 4 * time.Hour, TimeZone: zone}).Schedule()
			due, shifted := s.DueAfter(time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)), 0
			for n := range 365 {
				made := due.Add(time.Duration(n%4) * 79 * time.Minute)
				if s.IsOpen(due.Add(-time.Second)) || !s.IsOpen(made) || s.IsOpen(due.Add(4*time.Hour)) {
					t.Fatalf("%s %s: the window isn't the four hours from %s", zone, at, due)
				}
				next := s.DueAfter(made)
				if (next.Sub(due)-day).Abs() > time.Hour || s.Day(next).Sub(s.Day(made)) != day {
					t.Fatalf("%s %s: %s is followed by %s", zone, at, made, next)
				}
				if due = next; due.In(TimeZone(zone)).Format(TimeOfDay) != at {
					shifted++
				}
			}
			if shifted > 1 { // The clocks may skip the time once.
				t.Errorf("%s %s: %d backups at other times", zone, at, shifted)
			}
		}
	}
}

func TestBackupIntervals(t *testing.T) {
	last := time.Date(2027, 3, 27, 22, 10, 0, 0, time.UTC) // Berlin's clocks leap in this night.
	for want, b := range map[string]Backup{
		"03-28 22:10": {Interval: day},
		"03-28 01:30": {Interval: day, At: "02:30", TimeZone: "Europe/Berlin"},
		"03-28 03:00": {Interval: 6 * time.Hour, At: "23:00", TimeZone: "Europe/Berlin"},
		"04-03 21:00": {Interval: 7 * day, At: "23:00", TimeZone: "Europe/Berlin"},
		"03-27 22:15": {Interval: time.Hour, At: "01:15", StartWithin: 5 * time.Hour},
	} {
		if due := b.Schedule().DueAfter(last); due.Format("01-02 15:04") != want || !b.Schedule().IsOpen(due) {
			t.Errorf("%+v: due at %s, want %s", b, due, want)
		}
	}
}

func TestBandwidthOfTenantsIsBounded(t *testing.T) {
	for _, c := range []struct{ fleet, own, want int }{
		{100, 0, 100}, {100, 60, 60}, {100, 180, 100}, {100, 1, 50}, {20, 1, 20}, {0, 1, 50}, {0, 180, 180}, {0, 0, 0},
	} {
		limits, rules := BackupLimits{BandwidthMiBps: c.fleet}, &Backup{BandwidthMiBps: c.own}
		if limits.BandwidthOf("team/instance.a", rules) != c.want || limits.BandwidthOf("instance.a", rules) != c.own {
			t.Errorf("with a bandwidth of %d under %d, want %d for a tenant only", c.own, c.fleet, c.want)
		}
	}
}
