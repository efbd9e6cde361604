package render

import (
	"fmt"
	"strings"
	"time"

	"github.com/novaplan/novaplan/internal/phrase"
)

// MiB writes an amount of mebibytes.
func MiB(n int64) string { return phrase.Bytes(n << 20) }

// Duration formats seconds in rounded units: "40 s", "4 min", "2 h 10 min".
func Duration(seconds int) string {
	switch {
	case seconds < 100:
		return fmt.Sprintf("%d s", max(seconds, 1))
	case seconds < 100*60:
		return fmt.Sprintf("%d min", (seconds+30)/60)
	}
	hours, minutes := seconds/3600, seconds%3600/60
	if minutes == 0 || hours >= 10 {
		return fmt.Sprintf("%d h", hours)
	}
	return fmt.Sprintf("%d h %d min", hours, minutes)
}

// Ago writes how long ago something was: "1 s ago".
func Ago(d time.Duration) string { return Duration(int(d.Round(time.Second)/time.Second)) + " ago" }

// Count writes a number and its noun: "1 guest", "38 guests".
func Count(n int, noun string) string { return phrase.Count(n, noun, noun+"s") }

// ratio writes an overcommit ratio without needless digits.
func ratio(r float64) string {
	return strings.TrimRight(strings.TrimRight(fmt.Sprintf("%.2f", r), "0"), ".")
}
