package render

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/phrase"
)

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
