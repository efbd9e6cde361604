package render

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/phrase"
)

// maxBackupTimes limits the lines of NextBackups.
const maxBackupTimes = 4

// NextBackups says when backups are due, with one line for each time. Those that are overdue come first.
func NextBackups(all []wire.NextBackup) string {
	if len(all) == 0 {
		return ""
	}
	all = slices.SortedStableFunc(slices.Values(all), func(a, b wire.NextBackup) int {
		switch {
		case a.Overdue == b.Overdue:
			return a.Begins.Truncate(time.Minute).Compare(b.Begins.Truncate(time.Minute)) // A line keeps its order.
		case a.Overdue:
			return -1
		}
		return 1
	})
	var b strings.Builder
	left := len(all)
	for i, same := range groupInOrder(all, describeDueTime) {
		if i == maxBackupTimes {
			fmt.Fprintf(&b, "For the other %d, see `novaplan status -json`.\n", left)
			break
		}
		var subjects []string
		for _, next := range same {
			subjects = append(subjects, next.Of)
		}
		fmt.Fprintf(&b, "The next backup of %s %s.\n", phrase.List(subjects, maxListedHosts), describeDueTime(same[0]))
		left -= len(same)
	}
	return "\n" + b.String()
}

func describeDueTime(next wire.NextBackup) string {
	at := next.Begins.Local().Format("2006-01-02 15:04 MST")
	switch {
	case next.Running:
		return "is being made"
	case next.Overdue && next.Begins.IsZero():
		return "is overdue"
	case next.Overdue:
		return "has missed its window, and waits until " + at
	case next.Begins.IsZero():
		return "is due now"
	}
	return "is due at " + at
}
