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
		l := newLab(t, 6, false)
		l.setMode(6, spec.ModeCordon)
		l.startController()
		defer l.kill()
		has := func(when string, want int) {
			t.Helper()
			if got := l.images(); len(got) != want {
				t.Errorf("%s: %d images, want %d: %v", when, len(got), want, got)
			}
		}
		l.spec.Images[0].Precache = &spec.Precache{}
		if p := l.plan(); len(p.Changes) == 0 || p.Changes[len(p.Changes)-1].Action != plan.ActPrecache {
			t.Errorf("the plan doesn't say it: %+v", p.Changes)
		}
		l.apply()
		has("at first", 5)
		l.checkConverged()
		l.passDays(3)
		has("after days", 5)

		l.wantInstances(1)
		l.apply()
		l.checkConverged()
		l.wantInstances(0)
		l.apply()
		l.passDays(4)
		has("after something was built from it", 5)

		l.spec.Images[0].Checksum = "sha256:" + strings.Repeat("1", 64)
		l.apply()
		has("the image is another one", 10)
		l.checkConverged()
		l.passDays(3)
		has("the old one is unused", 5)

		l.spec.Images[0].Precache = &spec.Precache{Hosts: []spec.Address{"host.kvm1"}}
		l.apply()
		l.passDays(3)
		has("on one host", 1)
		l.spec.Images[0].Precache = nil
		l.apply()
		l.passDays(3)
		has("no longer", 0)
	})
}

// TestDriftControllerPrecaches: the drift controller copies missing images a few at a time, without blocking other
// work.
func TestDriftControllerPrecaches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 9, false)
		l.startController()
		defer l.kill()
		l.apply()
		defer l.startDriftController(driftcontrol.Options{Interval: time.Minute, Housekeeping: 10 * time.Minute})()
		time.Sleep(time.Minute)
		l.spec.Images[0].Precache = &spec.Precache{}
		l.must(l.world.Do("delay kvm9 CreateVolume 10s"))
		l.apply()
		if n := len(l.images()); n == 9 {
			t.Error("somebody waited for it")
		}
		time.Sleep(10 * time.Minute)
		if n := len(l.images()); n != 9 {
			t.Errorf("%d hosts have it\n%s", n, l.dump())
		}
		pool := hypervisor.Pool{Path: "/srv/vms"}
		for _, name := range []string{debianFile + ".ok", debianFile + ".qcow2"} {
			if err := l.openHost(3).DeleteVolume(t.Context(), pool, name); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(30 * time.Minute)
		if n := len(l.images()); n != 9 {
			t.Errorf("%d hosts have it after one was deleted\n%s", n, l.dump())
		}
	})
}

// TestImageCacheLimit: unused images are evicted early when the cache exceeds its limit.
func TestImageCacheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.spec.Pools[0].ImageRetention = 30 * 24 * time.Hour
		l.startController()
		defer l.kill()
		for i := range 4 { // one after the other, the last one stays in use
			l.spec.Images[0].Checksum = "sha256:" + strings.Repeat(string(rune('1'+i)), 64)
			l.wantInstances(1)
			l.apply()
			if i < 3 {
				l.wantInstances(0)
				l.apply()
			}
			l.passDays(2)
		}
		if n := len(l.images()); n != 4 {
			t.Fatalf("%d images without a limit", n)
		}
		var size int64
		for _, d := range l.world.Truth().Disks {
			if strings.HasSuffix(d.Path, "np-image-"+strings.Repeat("1", 64)+".qcow2") {
				size = d.Allocated
			}
		}
		l.spec.Pools[0].ImageCacheLimit = spec.MiB(2*size>>20 + 1)
		l.apply()
		l.passDays(1)
		if got := strings.Join(l.images(), " "); strings.Count(got, "np-image") != 2 ||
			!strings.Contains(got, "333333") || !strings.Contains(got, "444444") {
			t.Errorf("with room for two: %s", got)
		}
		l.spec.Pools[0].ImageCacheLimit = 1
		l.apply()
		l.passDays(1)
		if got := strings.Join(l.images(), " "); strings.Count(got, "np-image") != 1 ||
			!strings.Contains(got, "444444") {
			t.Errorf("what a guest stands on stays, whatever the limit: %s", got)
		}
	})
}

// TestPrecacheTwins: two image blocks with the same file but different properties share one cached copy.
func TestPrecacheTwins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.startController()
		defer l.kill()
		l.spec.Images[0].Precache = &spec.Precache{}
		twin := l.spec.Images[0]
		twin.Address, twin.Name, twin.Properties = "image.uefi", "uefi", map[string]string{"hw_firmware_type": "uefi"}
		l.spec.Images = append(l.spec.Images, twin)
		l.apply()
		l.checkConverged()
		l.spec.Images[1].Precache = nil
		l.apply()
		l.passDays(3)
		if n := len(l.images()); n != 1 {
			t.Errorf("%d images are kept for the one that is left", n)
		}
		l.checkPlanEmpty()
	})
}
