package takeover

import (
	"fmt"
	"path"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
)

// spare keeps the old record's trash from deleting a skipped file that may have come back and got writes since.
func (t *takeover) spare(in *foundPool, file string) {
	t.spared = append(t.spared, state.HostedDisk{Host: in.host, Pool: in.pool, Disk: state.Disk{Path: file}})
}

// spareUnreadable spares the files in the old record's trash that have only a damaged label, which may say that they
// have come back.
func (t *takeover) spareUnreadable() {
	for _, trash := range t.st.Trash.All() {
		in := t.pools[state.PoolKey(trash.Host, trash.Pool)]
		if in == nil || !trash.Doubted || trash.IsHeld() {
			continue
		}
		for _, d := range trash.Disks {
			name := path.Base(d.Path)
			isOfFile := func(l *foundLabel) bool { return slices.Contains(l.Files(), name) }
			if slices.Contains(in.damaged, disk.StemOf(name)) && in.files[name].Name != "" &&
				t.fileUsers[d.Path] == "" && !slices.ContainsFunc(in.labels, isOfFile) {
				t.notes = append(t.notes, fmt.Sprintf("%s in %s was left alone: it was in the trash, but its label is "+
					"damaged, so novaplan can't tell whether it has been used since", name, t.describePool(in)))
				t.spare(in, d.Path)
			}
		}
	}
}
