package reconcile_test

import (
	"context"
	"errors"
	"io"
	"path"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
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
	tier.Of(t, tier.Quick, tier.CI)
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

// unreadableDisks are images whose disks fail once their upload has begun.
type unreadableDisks struct{ operation.Images }

func (unreadableDisks) FetchDisk(context.Context, spec.Image, string, operation.Progress) (disk.File, error) {
	open := func(context.Context) (io.ReadCloser, error) {
		return io.NopCloser(iotest.ErrReader(errors.New("bad sector"))), nil
	}
	return disk.NewStreamedFile("qcow2", 1<<20, 1<<20, "", open, nil), nil
}

// No guest starts on a half-filled volume, and its file is gone.
func TestFailedImportLeavesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 3, false)
		l.opts.Images = unreadableDisks{l.opts.Images}
		l.startController()
		defer l.kill()
		l.wantInstances(2)
		l.importVolumes()
		_ = l.c.AwaitOperations(t.Context(), l.approve()) // They fail.
		truth := l.world.Truth()
		if n := l.rec.State().Volumes.Len(); n > 0 || l.runningTotal() > 0 || len(truth.Deletions) == 0 {
			t.Errorf("%d volumes after the deletions %v\n%s", n, truth.Deletions, l.dump())
		}
		for _, f := range truth.Disks {
			if strings.Contains(f.Path, "-volume") {
				t.Errorf("%s is left", f.Path)
			}
		}
	})
}

// bootFromVolumes declares two instances that boot from volumes.
func (l *lab) bootFromVolumes() {
	l.wantInstances(2)
	l.importVolumes()
	for i := range l.spec.Instances {
		l.spec.Instances[i].Image, l.spec.Instances[i].Attach[0].Boot = "", true
	}
}
