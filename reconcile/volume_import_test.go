package reconcile_test

import (
	"path"
	"strings"
	"testing"
)

// importVolumes gives the first two instances a volume each that is filled from the image.
func (l *lab) importVolumes() {
	l.volumes(1024, 0, 1)
	for i := range l.spec.Volumes {
		l.spec.Volumes[i].Image = l.spec.Images[0].Address
	}
}

// Wherever an import is killed, each volume ends as one file of its full size that stands on no other.
func TestKilledImportLeavesOneFile(t *testing.T) {
	attach := scenario{"", true, func(l *lab) { l.wantInstances(2) }, (*lab).importVolumes, 2}
	killAtEach(t, attach, func(l *lab) {
		l.checkConverged()
		for _, v := range l.rec.State().Volumes.All() {
			var files []string
			for _, f := range l.world.Truth().Disks {
				if strings.Contains(f.Path, v.UUID) && path.Ext(f.Path) == ".qcow2" {
					if files = append(files, f.Path); f.Bytes != v.Bytes || f.BackingPath != "" || f.Incomplete {
						l.t.Errorf("%s has %d bytes on %q", f.Path, f.Bytes, f.BackingPath)
					}
				}
			}
			if len(files) != 1 || files[0] != v.Path {
				l.t.Errorf("%s is %s, and has the files %q", v.Address, v.Path, files)
			}
		}
	})
}
