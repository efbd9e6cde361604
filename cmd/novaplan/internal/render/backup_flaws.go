package render

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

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
