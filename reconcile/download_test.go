package reconcile_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// A download may take days. Its copy has expired all that time, and only the download keeps it.
func TestCopyOfADownloadLastsAsLongAsItIsRead(t *testing.T) {
	tier.Of(t, tier.CI)
	for _, kind := range []string{"nfs", "rbd", "san", "lvm"} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newPoolFleet(t, "none", []string{kind})
				f.startController()
				defer f.kill()
				f.spec.Instances, f.spec.Volumes, f.spec.Flavors[0].Disk = f.spec.Instances[:1], nil, 8
				f.spec.Instances[0].Attach = nil
				f.apply()
				in, _ := f.rec.State().Instances.Get(string(f.spec.Instances[0].Address))
				host := f.hostName(in.Host)
				want := f.workByHand(host, in.UUID, 1)
				var got sim.Data
				var file string
				f.must(f.c.ReadDisk(t.Context(), disk.Readout{
					Of: in.Address, Disk: "root", Progress: func(_, _ int64) {},
					Take: func(_ context.Context, name string) error {
						f.do(plan.Ask{
							Action: plan.AskSnapshot, Instance: in.Address, Name: name, Disk: "root", Download: true,
						})
						return nil
					},
					Begin: func(int64, bool, time.Time) error {
						for _, trash := range f.rec.State().Trash.All() {
							file = trash.Disks[0].Path
						}
						f.workByHand(host, in.UUID, 2)
						for range 3 {
							time.Sleep(5 * time.Minute)
							f.must(f.c.Housekeeping(t.Context()))
						}
						return nil
					},
					Write: func(p []byte, _ int64) error { got = sim.ParseData(p); return nil },
				}))
				if got != want {
					t.Errorf("the download has %v, and the disk had %v", got, want)
				}
				if _, err := f.world.ReadFile(host, file); !errors.Is(err, hypervisor.ErrNotFound) ||
					file == "" || f.rec.State().Trash.Len() > 0 {
					t.Errorf("the copy %q is left: %v", file, err)
				}
			})
		})
	}
}
