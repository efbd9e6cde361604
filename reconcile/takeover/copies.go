package takeover

import (
	"context"
	"fmt"
	"path"
	"regexp"
)

// copyFile matches the files that a snapshot or backup of a running guest is written to, and captures its UUID.
var copyFile = regexp.MustCompile(`^np-([0-9a-f-]{36})-(?:snapshot\d*|scratch)-.+\.(?:qcow2|img)$`)

// endAbandonedCopies thaws the guests whose snapshot or backup the lost record may have had under way, and ends the
// copy. Such a copy shows as a file without a label.
func (t *takeover) endAbandonedCopies(ctx context.Context) {
	abandoned, labelled := map[string]bool{}, map[string]bool{}
	for _, p := range t.pools { // One label describes the parts of a snapshot in all pools.
		for _, l := range p.labels {
			if l.Snapshot != nil {
				for _, part := range l.Snapshot.AllParts() {
					labelled[path.Base(part.Disk.Path)] = true
				}
			}
		}
	}
	for _, p := range t.pools {
		for name := range p.files {
			if m := copyFile.FindStringSubmatch(name); m != nil && !labelled[name] {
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
