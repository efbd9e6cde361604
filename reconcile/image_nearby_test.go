package reconcile_test

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// mirror serves one image, and counts the requests.
type mirror struct {
	content  []byte
	requests atomic.Int32
}

func (m *mirror) RoundTrip(*http.Request) (*http.Response, error) {
	m.requests.Add(1)
	return &http.Response{
		StatusCode: http.StatusOK, ContentLength: int64(len(m.content)), Body: io.NopCloser(bytes.NewReader(m.content)),
	}, nil
}

// A controller with an empty cache brings a guest to a host that lacks its image, and asks no web server if a host has
// a copy that can be read.
func TestGuestsChangeHostsWithoutDownloads(t *testing.T) {
	for name, c := range map[string]struct {
		mode      spec.Mode
		fault     sim.Fault
		downloads int32
	}{
		"drain":           {mode: spec.ModeDrain},
		"evacuation":      {mode: spec.ModeFenced},
		"lost answer":     {spec.ModeDrain, sim.Fault{Kind: sim.Lose, Method: "UploadVolume", Times: 1}, 0},
		"unreadable copy": {spec.ModeFenced, sim.Fault{Kind: sim.Fail, Host: "kvm2", Method: "DownloadVolume"}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, web, cache := newFleet(t, 3, false), &mirror{content: bytes.Repeat([]byte("disk"), 1<<16)}, t.TempDir()
				store, err := disk.NewStore(cache, disk.StoreOptions{Client: &http.Client{Transport: web}})
				if err != nil {
					t.Fatal(err)
				}
				images := &disk.Images{Source: store, Cache: disk.NewCache(disk.CacheOptions{})}
				f.world = sim.New(sim.Options{KeepContent: 1 << 20})
				f.opts.Images, f.opts.Prefetch = reconcile.Images{Images: images}, images
				image := &f.spec.Images[0]
				image.Location, image.Format = "https://images.example.org/os.raw", "raw"
				image.Checksum = fmt.Sprintf("sha256:%x", sha256.Sum256(web.content))
				f.startController()
				defer f.kill()
				f.wantInstances(2)
				f.expendable()
				f.spec.Instances[0].Host, f.spec.Instances[1].Host = "host.kvm1", "host.kvm2"
				f.apply()

				files, _ := filepath.Glob(filepath.Join(cache, "*.image"))
				if len(files) != 1 || os.Remove(files[0]) != nil {
					t.Fatalf("the cache has %v", files)
				}
				web.requests.Store(0)
				if c.mode == spec.ModeFenced {
					f.world.SetCondition("kvm1", sim.Down)
				}
				if c.fault.Method != "" {
					f.world.Inject(c.fault)
				}
				f.setMode(1, c.mode)
				f.spec.Instances[0].Host = "host.kvm3"
				f.apply()
				if _, host := f.vm(0); host != 3 || f.lastOperation(state.Migrate).Phase != state.Done ||
					web.requests.Load() != c.downloads {
					t.Errorf("it is on kvm%d after %d downloads\n%s", host, web.requests.Load(), f.dump())
				}
			})
		})
	}
}
