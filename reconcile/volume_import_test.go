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

// Wherever an import is killed, each volume ends as one file of its full size that stands on no other.
func TestKilledImportLeavesOneFile(t *testing.T) {
	tier.Of(t, tier.Quick, tier.CI)
	attach := scenario{"", true, func(f *fleet) { f.wantInstances(2) }, (*fleet).importVolumes, 2}
	killAtEach(t, attach, func(f *fleet) {
		f.checkConverged()
		for _, v := range f.rec.State().Volumes.All() {
			var files []string
			for _, diskTruth := range f.world.Truth().Disks {
				if strings.Contains(diskTruth.Path, v.UUID) && path.Ext(diskTruth.Path) == ".qcow2" {
					if files = append(files, diskTruth.Path); diskTruth.Bytes != v.Bytes || diskTruth.BackingPath != "" || diskTruth.Incomplete {
						f.t.Errorf("%s has %d bytes on %q", diskTruth.Path, diskTruth.Bytes, diskTruth.BackingPath)
					}
				}
			}
			if len(files) != 1 || files[0] != v.Path {
				f.t.Errorf("%s is %s, and has the files %q", v.Address, v.Path, files)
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
		f := newFleet(t, 3, false)
		f.opts.Images = unreadableDisks{f.opts.Images}
		f.startController()
		defer f.kill()
		f.wantInstances(2)
		f.importVolumes()
		_ = f.c.AwaitOperations(t.Context(), f.approve()) // They fail.
		truth := f.world.Truth()
		if n := f.rec.State().Volumes.Len(); n > 0 || f.runningTotal() > 0 || len(truth.Deletions) == 0 {
			t.Errorf("%d volumes after the deletions %v\n%s", n, truth.Deletions, f.dump())
		}
		for _, diskTruth := range truth.Disks {
			if strings.Contains(diskTruth.Path, "-volume") {
				t.Errorf("%s is left", diskTruth.Path)
			}
		}
	})
}
