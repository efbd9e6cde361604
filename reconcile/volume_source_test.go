package reconcile_test

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/internal/qcow2"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// importMachine makes the first instance boot from one volume and have a second. Their sources are real files, which a
// real store has to unpack. It returns the data in them, and the store's folder.
func (f *fleet) importMachine() (data []sim.Data, storeDir string) {
	storeDir = f.t.TempDir()
	store, err := disk.NewStore(storeDir, disk.StoreOptions{Cluster: f.rec.State().ClusterID})
	f.must(err)
	f.opts.Images.(reconcile.Images).Source = store
	f.opts.SweepSources = func() { disk.SweepSources(storeDir, f.rec.State) }
	f.volumes(3, 0, 0)
	f.spec.Instances[0].Image, f.spec.Instances[0].Host, f.spec.Instances[0].Attach[0].Boot = "", "", true
	for i := range f.spec.Volumes {
		// The first block lies in a field of the header that doesn't count here.
		data = append(data, sim.Data{}.With(uint32((i+1)*len(sim.Data{}))))
		content := make([]byte, 4096)
		copy(content, qcow2.Header{Version: 3, ClusterBits: 16, Size: 2 << 20, Length: qcow2.HeaderBytes}.Encode())
		data[i].Encode(content)
		var packed bytes.Buffer
		w := gzip.NewWriter(&packed)
		_, err := w.Write(content)
		path := filepath.Join(f.t.TempDir(), fmt.Sprintf("disk%d.qcow2.gz", i))
		f.must(errors.Join(err, w.Close(), os.WriteFile(path, packed.Bytes(), 0o600)))
		f.spec.Volumes[i].SetFile(spec.Image{Location: path, Format: "qcow2", Compression: "gz"})
	}
	return data, storeDir
}

// checkNoCopy checks that the store has nothing but digests, and that no host has an image or a temporary file.
func (f *fleet) checkNoCopy(storeDir string) {
	f.t.Helper()
	f.must(filepath.WalkDir(storeDir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() && !strings.HasPrefix(e.Name(), "digest-") {
			f.t.Errorf("%s is left", path)
		}
		return err
	}))
	for _, d := range f.world.Truth().Disks {
		if strings.Contains(d.Path, "np-image") || strings.HasSuffix(d.Path, ".layer") || d.BackingPath != "" {
			f.t.Errorf("%s is on %q, and stands on %q", d.Path, d.Host, d.BackingPath)
		}
	}
}

// In every kind of pool, with a crash at each step, the guest sees the data of its sources, of which no copy stays.
func TestVolumesAreFilledFromTheirSources(t *testing.T) {
	for _, kind := range []string{"own", "nfs", "lvm", "san", "rbd"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f := newPoolFleet(t, "crashes", []string{kind})
				var storeDir string
				f.data, storeDir = f.importMachine()
				f.startController()
				defer f.kill()
				f.settle("the import")
				f.checkNoCopy(storeDir)
				for _, v := range f.spec.Volumes {
					f.must(os.Remove(v.Location))
				}
				f.settle("the removal of its sources")
				f.checkNothingStays()
			})
		})
	}
}

// A failed import leaves no copy either, and its repetition replaces no data. That of a volume which has existed does.
func TestOnlyARefillNeedsAPerson(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.wantInstances(1)
		_, storeDir := f.importMachine()
		f.startController()
		defer f.kill()
		anything := planner.Policy{Auto: planner.AutoAll, Cap: planner.Cap{Off: true}}

		f.world.Inject(sim.Fault{Kind: sim.Fail, Err: hypervisor.ErrRefused, Method: "UploadVolume"})
		_ = f.c.AwaitOperations(t.Context(), f.approve()) // They fail.
		synctest.Wait()
		f.checkNoCopy(storeDir)
		f.world.ClearFaults("")
		if p := f.plan(); f.rec.State().Volumes.Len() > 0 || !planner.Judge(p, anything).Auto {
			t.Fatalf("after a failure: %v\n%s", p.Warnings, f.dump())
		}
		f.apply()

		whole := f.copySpec()
		f.wantInstances(0)
		f.volumes(0)
		f.apply()
		f.passDays(2)
		f.spec = whole
		p := f.plan()
		if !strings.Contains(fmt.Sprint(p.Warnings), "is filled again from disk0.qcow2.gz") ||
			planner.Judge(p, anything).Auto {
			t.Errorf("after the trash was emptied: %v", p.Warnings)
		}
	})
}

// A tenant's source is fetched before its operation takes a place, from where the servers allow, and within its quota.
func TestSourcesOfATenant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var refusal error
		f, source := newFleet(t, 1, false), &slowSource{}
		images := &disk.Images{Source: source, Cache: disk.NewCache(disk.CacheOptions{})}
		f.opts.Images, f.opts.Prefetch = reconcile.Images{Images: images}, images
		f.opts.CheckSource = func(string) error { return refusal }
		f.startController()
		defer f.kill()
		f.spec.Quotas = []spec.Quota{{Stack: "red", Limits: map[spec.Resource]int64{spec.QuotaDisk: 2048}}}
		f.apply()
		want := func(location string, size spec.MiB) {
			f.spec = spec.Spec{Fleet: "default", Stack: "red", Tenant: true, Volumes: []spec.Volume{{
				Address: "red/volume.data", Name: "data", Size: size, Pool: "pool.vms",
				Location: location, Format: "raw",
			}}}
		}
		wantRefused := func(says string) {
			t.Helper()
			if p := f.plan(); p.Blocked() == nil || !strings.Contains(fmt.Sprint(p.Errors), says) {
				t.Errorf("%v, want %s", p.Errors, says)
			}
		}
		want("/srv/disk.raw", 1024)
		wantRefused("can't be read from the servers' own disks")
		want(spec.UploadPrefix+"sha256:"+strings.Repeat("1", 64), 1024)
		wantRefused("names an upload that stack red doesn't have")
		want("https://images.example/slow", 4096)
		wantRefused("quota")
		want("https://images.example/slow", 1024)
		refusal = disk.ErrSource
		wantRefused("image_sources")

		refusal = nil
		f.approve()
		if synctest.Wait(); source.waiting.Load() != 1 || f.rec.State().Volumes.Len() != 0 {
			t.Fatalf("%d downloads\n%s", source.waiting.Load(), f.dump())
		}
		want("https://images.example/fast", 1024)
		f.apply()
		refusal = disk.ErrSource
		if p := f.plan(); !p.Empty() || len(p.Warnings) > 0 || len(f.rec.State().AwaitedSources()) > 0 {
			t.Errorf("afterwards: %v\n%s", p.Warnings, f.dump())
		}
	})
}
