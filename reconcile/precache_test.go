package reconcile_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// TestPrecache: a precached image is copied to every host before use, stays while the spec requests it, and is then
// evicted normally.
func TestPrecache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 6, false)
		f.setMode(6, spec.ModeCordon)
		f.startController()
		defer f.kill()
		has := func(when string, want int) {
			t.Helper()
			if got := f.images(); len(got) != want {
				t.Errorf("%s: %d images, want %d: %v", when, len(got), want, got)
			}
		}
		f.spec.Images[0].Precache = &spec.Precache{}
		if p := f.plan(); len(p.Changes) == 0 || p.Changes[len(p.Changes)-1].Action != plan.ActPrecache {
			t.Errorf("the plan doesn't say it: %+v", p.Changes)
		}
		f.apply()
		has("at first", 5)
		f.checkConverged()
		f.passDays(3)
		has("after days", 5)

		f.wantInstances(1)
		f.apply()
		f.checkConverged()
		f.wantInstances(0)
		f.apply()
		f.passDays(4)
		has("after something was built from it", 5)

		f.spec.Images[0].Checksum = "sha256:" + strings.Repeat("1", 64)
		f.apply()
		has("the image is another one", 10)
		f.checkConverged()
		f.passDays(3)
		has("the old one is unused", 5)

		f.spec.Images[0].Precache = &spec.Precache{Hosts: []spec.Address{"host.kvm1"}}
		f.apply()
		f.passDays(3)
		has("on one host", 1)
		f.spec.Images[0].Precache = nil
		f.apply()
		f.passDays(3)
		has("no longer", 0)
	})
}

// TestDriftControllerPrecaches: the drift controller copies missing images a few at a time, without blocking other
// work.
func TestDriftControllerPrecaches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 9, false)
		f.startController()
		defer f.kill()
		f.apply()
		defer f.startDriftController(driftcontrol.Options{Interval: time.Minute, Housekeeping: 10 * time.Minute})()
		time.Sleep(time.Minute)
		f.spec.Images[0].Precache = &spec.Precache{}
		f.must(f.world.Do("delay kvm9 CreateVolume 10s"))
		f.apply()
		if n := len(f.images()); n == 9 {
			t.Error("somebody waited for it")
		}
		time.Sleep(10 * time.Minute)
		if n := len(f.images()); n != 9 {
			t.Errorf("%d hosts have it\n%s", n, f.dump())
		}
		pool := hypervisor.Pool{Path: "/srv/vms"}
		for _, name := range []string{debianFile + ".ok", debianFile + ".qcow2"} {
			if err := f.openHost(3).DeleteVolume(t.Context(), pool, name); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(30 * time.Minute)
		if n := len(f.images()); n != 9 {
			t.Errorf("%d hosts have it after one was deleted\n%s", n, f.dump())
		}
	})
}

// TestImageCacheLimit: unused images are evicted early when the cache exceeds its limit.
func TestImageCacheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.spec.Pools[0].ImageRetention = 30 * 24 * time.Hour
		f.startController()
		defer f.kill()
		for i := range 4 { // one after the other, the last one stays in use
			f.spec.Images[0].Checksum = "sha256:" + strings.Repeat(string(rune('1'+i)), 64)
			f.wantInstances(1)
			f.apply()
			if i < 3 {
				f.wantInstances(0)
				f.apply()
			}
			f.passDays(2)
		}
		if n := len(f.images()); n != 4 {
			t.Fatalf("%d images without a limit", n)
		}
		var size int64
		for _, d := range f.world.Truth().Disks {
			if strings.HasSuffix(d.Path, "np-image-"+strings.Repeat("1", 64)+".qcow2") {
				size = d.Allocated
			}
		}
		f.spec.Pools[0].ImageCacheLimit = spec.MiB(2*size>>20 + 1)
		f.apply()
		f.passDays(1)
		if got := strings.Join(f.images(), " "); strings.Count(got, "np-image") != 2 ||
			!strings.Contains(got, "333333") || !strings.Contains(got, "444444") {
			t.Errorf("with room for two: %s", got)
		}
		f.spec.Pools[0].ImageCacheLimit = 1
		f.apply()
		f.passDays(1)
		if got := strings.Join(f.images(), " "); strings.Count(got, "np-image") != 1 ||
			!strings.Contains(got, "444444") {
			t.Errorf("what a guest stands on stays, whatever the limit: %s", got)
		}
	})
}

// TestPrecacheTwins: two image blocks with the same file but different properties share one cached copy.
func TestPrecacheTwins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.startController()
		defer f.kill()
		f.spec.Images[0].Precache = &spec.Precache{}
		twin := f.spec.Images[0]
		twin.Address, twin.Name, twin.Properties = "image.uefi", "uefi", map[string]string{"hw_firmware_type": "uefi"}
		f.spec.Images = append(f.spec.Images, twin)
		f.apply()
		f.checkConverged()
		f.spec.Images[1].Precache = nil
		f.apply()
		f.passDays(3)
		if n := len(f.images()); n != 1 {
			t.Errorf("%d images are kept for the one that is left", n)
		}
		f.checkPlanEmpty()
	})
}
