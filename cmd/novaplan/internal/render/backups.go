package render

import (
	"cmp"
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

// maxListedGuests limits the names in a line of WithoutRecentBackup.
const maxListedGuests = 20

// WithoutRecentBackup names those of the guests whose backup is overdue, or that have no schedule of backups.
func WithoutRecentBackup(guests []string, next []wire.NextBackup) (text string) {
	schedules := map[string]wire.NextBackup{}
	for _, n := range next {
		schedules[n.Of] = n
	}
	var late, unscheduled []string
	for _, guest := range guests {
		switch n, ok := schedules[guest]; {
		case !ok || n.Snapshot:
			unscheduled = append(unscheduled, guest)
		case n.Overdue && n.Last.IsZero():
			late = append(late, guest+" (never)")
		case n.Overdue:
			late = append(late, fmt.Sprintf("%s (%s)", guest, n.Last.Local().Format(time.DateOnly)))
		}
	}
	if len(late) > 0 {
		text += "\nWithout a recent backup: " + phrase.List(late, maxListedGuests) + ".\n"
	}
	if len(unscheduled) > 0 {
		text += "\nWithout a schedule of backups to a pool, folder or bucket: " + phrase.List(unscheduled, maxListedGuests) + ".\n"
	}
	return text
}

// BackupHolds says who holds which of the backups, and why.
func BackupHolds(all []wire.Backup) (text string) {
	held := slices.DeleteFunc(slices.Clone(all), func(b wire.Backup) bool { return b.Hold == nil })
	for _, same := range groupInOrder(held, func(b wire.Backup) string { return fmt.Sprint(*b.Hold) }) {
		hold := same[0].Hold
		subject := same[0].ID
		if len(same) > 1 {
			subject += " and " + Count(len(same)-1, "later backup")
		}
		line := fmt.Sprintf("%s holds %s since %s: %s", cmp.Or(hold.By, "Somebody"), subject,
			hold.Since.Local().Format(time.DateOnly), hold.Note)
		text += "\n" + Printable(strings.TrimSuffix(line, ": ")) + "\n"
	}
	return text
}

// UnfinishedBackups says what interrupted backups have stored.
func UnfinishedBackups(all []wire.UnfinishedBackup) (text string) {
	for _, u := range all {
		text += fmt.Sprintf("\n%s is unfinished, with %s in %s. The next backup of %s goes on with it.\n",
			u.ID, phrase.Bytes(u.StoredBytes), Printable(u.Where), u.Instance)
	}
	return text
}

// BackupFlaws says why backups, which are the oldest first, can't be restored. It has one line for each cause, because
// one damaged file spoils the rest of its chain.
func BackupFlaws(all []wire.Backup) string {
	var b strings.Builder
	for _, same := range groupInOrder(all, func(one wire.Backup) string { return one.Flaw }) {
		if same[0].Flaw == "" {
			continue
		}
		subject := same[0].ID
		if later := len(same) - 1; later > 0 {
			subject += " and " + Count(later, "later backup")
		}
		fmt.Fprintf(&b, "\n%s can't be restored: %s\n", subject, Printable(same[0].Flaw))
	}
	return b.String()
}

// backupProblemSection lists the instances whose backups or restores won't work, with one line for each cause.
func backupProblemSection(s *wire.Status) string {
	return listProblems(s.BackupProblems, "\nThe backup block of %s won't work: %s.\n") +
		listProblems(s.RestoreProblems, "\nA restore of %s may not be possible: %s.\n")
}

func listProblems(problems []wire.BackupProblem, format string) string {
	var b strings.Builder
	for _, same := range groupInOrder(problems, func(p wire.BackupProblem) string { return p.Why }) {
		var instances []string
		for _, p := range same {
			instances = append(instances, p.Instance)
		}
		fmt.Fprintf(&b, format, phrase.List(instances, maxListedHosts), same[0].Why)
	}
	return b.String()
}
