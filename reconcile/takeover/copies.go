package takeover

import (
	"context"
	"fmt"
	"regexp"
	"slices"
)

// copyFile matches the files that a snapshot or backup of a running guest is written to, and captures its UUID.
var copyFile = regexp.MustCompile(`^np-([0-9a-f-]{36})-(?:snapshot|scratch)-.+\.(?:qcow2|img)$`)

// endAbandonedCopies thaws the guests whose snapshot or backup the lost record may have had under way, and ends the
// copy. Such a copy shows as a file without a label.
func (t *takeover) endAbandonedCopies(ctx context.Context) {
	abandoned := map[string]bool{}
	for _, p := range t.pools {
		for name := range p.files {
			m := copyFile.FindStringSubmatch(name)
			if m != nil && !slices.ContainsFunc(p.labels, func(l *foundLabel) bool {
				return slices.Contains(l.Files(), name)
			}) {
				abandoned[m[1]] = true
			}
		}
	}
	for _, uuid := range t.sortedUUIDs() {
		if f := t.found[uuid]; abandoned[uuid] && f.running && t.isFree(f.inst.Address) {
			if err := f.host.EndCopy(ctx, uuid); err != nil {
				t.notes = append(t.notes, fmt.Sprintf("an interrupted copy may have left the file systems of %s "+
					"frozen (`virsh domfsthaw %s` thaws them): %v", f.inst.Address, f.inst.Domain, err))
			}
		}
	}
}
