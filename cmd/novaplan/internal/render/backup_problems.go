package render

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// backupProblemSection lists the instances whose backup blocks won't work, with one line for each cause.
func backupProblemSection(s *wire.Status) string {
	var b strings.Builder
	for _, same := range groupInOrder(s.BackupProblems, func(p wire.BackupProblem) string { return p.Why }) {
		var instances []string
		for _, p := range same {
			instances = append(instances, p.Instance)
		}
		fmt.Fprintf(&b, "\nThe backup block of %s won't work: %s.\n",
			listSubjects(instances, maxListedHosts), same[0].Why)
	}
	return b.String()
}
