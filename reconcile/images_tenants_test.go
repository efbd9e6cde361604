package reconcile_test

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/transfer"
	"github.com/novaplan/novaplan/spec"
)

// slowSource never finishes a URL that ends in /slow.
type slowSource struct{ waiting atomic.Int32 }

func (s *slowSource) Fetch(ctx context.Context, image spec.Image, progress disk.Progress) (disk.File, error) {
	if strings.HasSuffix(image.Location, "/slow") {
		s.waiting.Add(1)
		defer s.waiting.Add(-1)
		<-ctx.Done()
	}
	return disk.Simulated{}.Fetch(ctx, image, progress)
}

func TestSlowDownloadHoldsNobodysPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, source := newFleet(t, 1, false), &slowSource{}
		images := &disk.Images{Source: source, Cache: disk.NewCache(disk.CacheOptions{})}
		f.opts.Images, f.opts.Prefetch, f.opts.Parallelism = reconcile.Images{Images: images}, images, 2
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.apply()
		f.wantOwnImage("red", "slow", 8)
		f.approve()
		synctest.Wait()
		f.wantOwnImage("blue", "fast", 1)
		f.apply()
		if f.runningTotal() != 2 || source.waiting.Load() != 9 {
			t.Errorf("%d downloads\n%s", source.waiting.Load(), f.dump())
		}

		// Nor does it keep the copy of an image that another stack has replaced.
		for _, file := range []string{"old", "new"} {
			f.wantOwnImage("green", file, 0)
			f.apply()
			if err := f.c.Housekeeping(t.Context()); err != nil || len(f.images()) != 3 {
				t.Errorf("with the %s image: %v, %v", file, f.images(), err)
			}
		}

		f.wantOwnImage("red", "fast", 8)
		f.apply()
		if synctest.Wait(); f.runningTotal() != 10 || source.waiting.Load() != 0 {
			t.Errorf("%d downloads after the URL was corrected\n%s", source.waiting.Load(), f.dump())
		}
	})
}

func TestRefusedSourceIsAWarningWhereItIsInForce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var refusal error
		f := newFleet(t, 1, false)
		f.opts.CheckSource = func(string) error { return refusal }
		f.startController()
		defer f.kill()
		f.spec.Quotas = []spec.Quota{{Stack: "red", Limits: map[spec.Resource]int64{spec.QuotaDisk: 20 << 10}}}
		f.apply()
		f.wantOwnImage("red", "old", 1)
		f.spec.Images[0].Precache = nil
		f.apply()
		want := disk.Allowance{Stored: 1, Disk: 20 << 30, Usable: 10 << 30}
		if got := reconcile.ImageAllowance(f.rec.State(), "red/image.own", 1); got != want {
			t.Errorf("its limits are %+v", got)
		}
		refusal = disk.ErrSource
		if p := f.plan(); p.Blocked() != nil || !strings.Contains(fmt.Sprint(p.Warnings), "image_sources") {
			t.Errorf("in force: %v, %v", p.Errors, p.Warnings)
		}
		f.wantOwnImage("red", "new", 1)
		if m := f.plan().Blocked(); m == nil || m.Code != plan.CodeImageSource {
			t.Errorf("a new one: %v", m)
		}
	})
}

// earlierImages caches under 12 digits, as earlier versions did.
type earlierImages struct{ reconcile.Images }

func (e earlierImages) EnsureImage(
	ctx context.Context, h hypervisor.Host, pool hypervisor.Pool, image spec.Image, _ disk.Progress,
) (disk.Image, error) {
	file, _ := e.Prepare(ctx, image, nil)
	return e.EnsureFile(ctx, h, pool, file, nil)
}

func TestGuestsKeepImagesWithShortNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		current := f.opts.Images.(reconcile.Images)
		f.opts.Images = earlierImages{current}
		f.startController()
		f.spec.Images = append(f.spec.Images,
			spec.Image{Address: "image.dvd", Name: "dvd", Location: "/dvd.iso", Format: spec.FormatISO})
		f.wantInstances(1)
		f.spec.Instances[0].CDROMs = []spec.CDROM{{Image: "image.dvd"}}
		f.applyOnFirst()
		before := f.images()
		f.kill()
		f.opts.Images = current
		f.startController()
		defer f.kill()
		f.spec.Instances[0].CDROMs = []spec.CDROM{{Image: "image.dvd"}, {}}
		f.apply()
		if f.passDays(2); len(before) != 2 || !slices.Equal(f.images(), before) {
			t.Errorf("%v have become %v", before, f.images())
		}
		f.setMode(1, spec.ModeDrain)
		if f.apply(); f.runningByHost()["kvm2"] != 1 {
			t.Errorf("it has not moved\n%s", f.dump())
		}
	})
}

func (e earlierImages) EnsureFile(
	ctx context.Context, h hypervisor.Host, pool hypervisor.Pool, file disk.File, _ disk.Progress,
) (disk.Image, error) {
	digest := file.Digest
	file.Digest, file.Of = disk.ShortKey(digest), ""
	got, err := e.Images.EnsureFile(ctx, h, pool, file, nil)
	got.Digest = digest
	return got, err
}

type goneSource struct{}

func (goneSource) Fetch(context.Context, spec.Image, disk.Progress) (disk.File, error) {
	return disk.File{}, disk.ErrImage
}

// restartWith starts another controller, which has its images from a source.
func (f *fleet) restartWith(source disk.Source) {
	f.kill()
	images := &disk.Images{Source: source, Cache: disk.NewCache(disk.CacheOptions{})}
	f.opts.Images, f.opts.Prefetch = reconcile.Images{Images: images}, images
	f.startController()
}

func TestShortNameStandsInForALostSource(t *testing.T) {
	for _, c := range []struct {
		format, stack string
		before, want  int // guests; without any, the image is precached
	}{
		{"vmdk", "red", 1, 2}, {"vmdk", "red", 0, 2}, {"vmdk", "blue", 1, 1}, {"vmdk", "blue", 0, 0},
		{"qcow2", "red", 1, 1}, // It can be compared, and has another digest.
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 1, false)
			f.opts.Images.(reconcile.Images).Images.Source = disk.Simulated{Size: 1 << 20}
			f.opts.Images = earlierImages{f.opts.Images.(reconcile.Images)}
			f.startController()
			defer f.kill()
			f.apply()
			build := func(stack string, n int) {
				f.wantOwnImage(stack, "os", n)
				f.spec.Images[0].Format, f.spec.Images[0].Checksum = c.format, "sha256:"+strings.Repeat("1", 64)
				if c.before > 0 {
					f.spec.Images[0].Precache = nil
				}
				f.apply()
			}
			build("red", c.before)
			f.restartWith(goneSource{})
			if build(c.stack, 2); f.runningTotal() != c.want {
				t.Errorf("%+v\n%s", c, f.dump())
			}
		})
	}
}

func TestShortNameStandsInForASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, false)
		f.opts.Images.(reconcile.Images).Images.Source = disk.Simulated{Size: 1 << 20}
		f.opts.Images = earlierImages{f.opts.Images.(reconcile.Images)}
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.applyOnFirst()
		f.do(plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm[0]"})
		snapshot := f.lastOperation(state.SnapshotOrBackup).Snapshot.Address
		f.useWholeChecksum(snapshot) // As the releases that made short names did.
		build := func(n int) {
			f.wantInstances(n)
			for i := 1; i < n; i++ {
				f.spec.Instances[i].Image, f.spec.Instances[i].Host = snapshot, "host.kvm2"
			}
			f.apply()
		}
		build(2)
		f.restartWith(goneSource{})
		f.world.SetCondition("kvm1", sim.Down)
		if build(3); f.runningByHost()["kvm2"] != 2 || len(f.images()) > 2 {
			t.Errorf("%v\n%s", f.images(), f.dump())
		}
	})
}

func TestResumedBuildGivesUpOnASlowImage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.opts.Images.(reconcile.Images).Images.Source = &slowSource{} // Without a prefetch, the build starts.
		f.startController()
		defer f.kill()
		f.apply()
		f.wantOwnImage("red", "slow", 1)
		f.approve()
		time.Sleep(time.Minute)
		f.restartWith(&slowSource{})
		time.Sleep(6 * time.Minute)
		if op := f.lastOperation(state.Create); !op.Phase.Final() || !strings.Contains(op.Error, "apply again") {
			t.Error(f.dump())
		}
	})
}

// useWholeChecksum gives a snapshot the SHA-256 of its file as its digest, and no other checksum.
func (f *fleet) useWholeChecksum(snapshot spec.Address) {
	f.rewriteRecord(func(st *state.State) {
		s, _ := st.Snapshots.Get(string(snapshot))
		sum := sha256.New()
		_, err := transfer.Download(f.t.Context(), f.world.OpenDirect(s.Host.Label()), disk.At(s.Host, s.Pool, s.Disk.Path), sum, func(int64, int64) {})
		f.must(err)
		s.Digest, s.Checksum = fmt.Sprintf("sha256:%x", sum.Sum(nil)), ""
	})
}
