package takeover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// copyFile matches the files that a snapshot or backup of a running guest is written to, and captures its UUID.
var copyFile = lazy.Regexp(`^np-([0-9a-f-]{36})-(?:snapshot\d*|scratch)-.+\.(?:qcow2|img)$`)

// mirrorFile matches the files that a move between pools mirrors into. It captures the UUID of the guest or volume, or
// the stem of the name of an adopted disk.
var mirrorFile = lazy.Regexp(`^np-(?:([0-9a-f-]{36})-[a-z0-9]+-g\d+-|[a-z2-7]{10}-\d+-([^.]*))`)

func mirrorOwner(name string) string {
	if m := mirrorFile().FindStringSubmatch(name); m != nil {
		return m[1] + m[2]
	}
	return ""
}

// mayBeMirrored reports whether one of an instance's disks is among the results of mirrorOwner.
func mayBeMirrored(in *state.Instance, owners map[string]bool) bool {
	return slices.ContainsFunc(in.Disks, func(d state.Disk) bool {
		if name := d.FoundName(); d.Found {
			stem, _, _ := strings.Cut(name, ".")
			return owners[stem] || owners[mirrorOwner(name)] || owners[in.UUID]
		}
		return owners[cmp.Or(d.Volume.UUID, in.UUID)]
	})
}

// endAbandonedCopies thaws the guests whose snapshot, backup or change of pool the lost record may have had under way,
// and ends the copy. Such a copy shows as a file that has no label and is no disk.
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
	mirrored, trashed := map[string]bool{}, map[string]bool{}
	for _, trash := range t.st.Trash.All() {
		for _, d := range trash.Disks {
			trashed[d.Path] = true
		}
	}
	for _, r := range t.st.Replicas.All() { // Its rounds end their own copies.
		for _, f := range r.Files() {
			trashed[f.Path], labelled[path.Base(f.Path)] = true, true
		}
	}
	for _, p := range t.pools {
		for name, file := range p.files {
			if owner := mirrorOwner(name); owner != "" && t.fileUsers[file.Path] == "" && !trashed[file.Path] {
				mirrored[owner] = true
			}
			if m := copyFile().FindStringSubmatch(name); m != nil && !labelled[name] {
				abandoned[m[1]] = true
			}
		}
	}
	for _, uuid := range t.sortedUUIDs() {
		f := t.found[uuid]
		if (abandoned[uuid] || mayBeMirrored(f.inst, mirrored)) && f.running && t.isFree(f.inst.Address) {
			if err := f.host.EndCopy(ctx, uuid); err != nil && !errors.Is(err, hypervisor.ErrCopyEnding) {
				t.notes = append(t.notes, fmt.Sprintf("an interrupted copy may have left the file systems of %s "+
					"quiesced (`virsh domfsthaw %s` thaws them): %v", f.inst.Address, f.inst.Domain, err))
			}
		}
	}
}
