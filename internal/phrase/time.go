package phrase

import (
	"fmt"
	"strings"
	"time"
)

// Duration formats a duration without trailing zero units: 24h rather than 24h0m0s.
func Duration(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

// Age formats a duration in whole hours, or in whole minutes if it is shorter: 26h, 15m.
func Age(d time.Duration) string {
	if d >= time.Hour {
		return Duration(d.Truncate(time.Hour))
	}
	return Duration(d.Truncate(time.Minute))
}

// Seconds formats an estimated time: "40 s", "3 min", "2.5 h".
func Seconds(seconds float64) string {
	switch {
	case seconds < 100:
		return fmt.Sprintf("%.0f s", seconds)
	case seconds < 100*60:
		return fmt.Sprintf("%.0f min", seconds/60)
	}
	return fmt.Sprintf("%.1f h", seconds/3600)
}

// Time formats a time in UTC, to the minute.
func Time(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }
