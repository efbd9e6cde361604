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
func (l *lab) importMachine() (data []sim.Data, storeDir string) {
	storeDir = l.t.TempDir()
	store, err := disk.NewStore(storeDir, disk.StoreOptions{Cluster: l.rec.State().ClusterID})
	l.must(err)
	l.opts.Images.(reconcile.Images).Source = store
	l.opts.SweepSources = func() { disk.SweepSources(storeDir, l.rec.State) }
	l.volumes(3, 0, 0)
	l.spec.Instances[0].Image, l.spec.Instances[0].Host, l.spec.Instances[0].Attach[0].Boot = "", "", true
	for i := range l.spec.Volumes {
		// The first block lies in a field of the header that doesn't count here.
		data = append(data, sim.Data{}.With(uint32((i+1)*len(sim.Data{}))))
		content := make([]byte, 4096)
		copy(content, qcow2.Header{Version: 3, ClusterBits: 16, Size: 2 << 20, Length: qcow2.HeaderBytes}.Encode())
		data[i].Encode(content)
		var packed bytes.Buffer
		w := gzip.NewWriter(&packed)
		_, err := w.Write(content)
		path := filepath.Join(l.t.TempDir(), fmt.Sprintf("disk%d.qcow2.gz", i))
		l.must(errors.Join(err, w.Close(), os.WriteFile(path, packed.Bytes(), 0o600)))
		l.spec.Volumes[i].SetFile(spec.Image{Location: path, Format: "qcow2", Compression: "gz"})
	}
	return data, storeDir
}

// checkNoCopy checks that the store has nothing but digests, and that no host has an image or a temporary file.
func (l *lab) checkNoCopy(storeDir string) {
	l.t.Helper()
	l.must(filepath.WalkDir(storeDir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() && !strings.HasPrefix(e.Name(), "digest-") {
			l.t.Errorf("%s is left", path)
		}
		return err
	}))
	for _, d := range l.world.Truth().Disks {
		if strings.Contains(d.Path, "np-image") || strings.HasSuffix(d.Path, ".layer") || d.BackingPath != "" {
			l.t.Errorf("%s is on %q, and stands on %q", d.Path, d.Host, d.BackingPath)
		}
	}
}

// In every kind of pool, with a crash at each step, the guest sees the data of its sources, of which no copy stays.
func TestVolumesAreFilledFromTheirSources(t *testing.T) {
	for _, kind := range []string{"own", "nfs", "lvm", "san", "rbd"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := newPoolLab(t, "crashes", []string{kind})
				var storeDir string
				l.data, storeDir = l.importMachine()
				l.startController()
				defer l.kill()
				l.settle("the import")
				l.checkNoCopy(storeDir)
				for _, v := range l.spec.Volumes {
					l.must(os.Remove(v.Location))
				}
				l.settle("the removal of its sources")
				l.checkNothingStays()
			})
		})
	}
}

// A failed import leaves no copy either, and its repetition replaces no data. That of a volume which has existed does.
func TestOnlyARefillNeedsAPerson(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.wantInstances(1)
		_, storeDir := l.importMachine()
		l.startController()
		defer l.kill()
		anything := planner.Policy{Auto: planner.AutoAll, Cap: planner.Cap{Off: true}}

		l.world.Inject(sim.Fault{Kind: sim.Fail, Err: hypervisor.ErrRefused, Method: "UploadVolume"})
		_ = l.c.AwaitOperations(t.Context(), l.approve()) // They fail.
		synctest.Wait()
		l.checkNoCopy(storeDir)
		l.world.ClearFaults("")
		if p := l.plan(); l.rec.State().Volumes.Len() > 0 || !planner.Judge(p, anything).Auto {
			t.Fatalf("after a failure: %v\n%s", p.Warnings, l.dump())
		}
		l.apply()

		whole := l.copySpec()
		l.wantInstances(0)
		l.volumes(0)
		l.apply()
		l.passDays(2)
		l.spec = whole
		p := l.plan()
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
		l, source := newLab(t, 1, false), &slowSource{}
		images := &disk.Images{Source: source, Cache: disk.NewCache(disk.CacheOptions{})}
		l.opts.Images, l.opts.Prefetch = reconcile.Images{Images: images}, images
		l.opts.CheckSource = func(string) error { return refusal }
		l.startController()
		defer l.kill()
		l.spec.Quotas = []spec.Quota{{Stack: "red", Limits: map[spec.Resource]int64{spec.QuotaDisk: 2048}}}
		l.apply()
		want := func(location string, size spec.MiB) {
			l.spec = spec.Spec{Fleet: "default", Stack: "red", Tenant: true, Volumes: []spec.Volume{{
				Address: "red/volume.data", Name: "data", Size: size, Pool: "pool.vms",
				Location: location, Format: "raw",
			}}}
		}
		wantRefused := func(says string) {
			t.Helper()
			if p := l.plan(); p.Blocked() == nil || !strings.Contains(fmt.Sprint(p.Errors), says) {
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
		l.approve()
		if synctest.Wait(); source.waiting.Load() != 1 || l.rec.State().Volumes.Len() != 0 {
			t.Fatalf("%d downloads\n%s", source.waiting.Load(), l.dump())
		}
		want("https://images.example/fast", 1024)
		l.apply()
		refusal = disk.ErrSource
		if p := l.plan(); !p.Empty() || len(p.Warnings) > 0 || len(l.rec.State().AwaitedSources()) > 0 {
			t.Errorf("afterwards: %v\n%s", p.Warnings, l.dump())
		}
	})
}
