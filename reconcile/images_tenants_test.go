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

// wantOwnImage makes the lab's spec that of a tenant with a precached image and n instances of it.
func (l *lab) wantOwnImage(tenant, file string, n int) {
	image := spec.Image{
		Address: spec.Address("image.own").In(tenant), Name: "own", Location: "https://images.example/" + file,
		Format: "qcow2", Precache: &spec.Precache{},
	}
	l.spec = spec.Spec{Fleet: "default", Stack: tenant, Tenant: true, Images: []spec.Image{image}}
	l.wantInstances(n)
	for i := range l.spec.Instances {
		in := &l.spec.Instances[i]
		in.Address, in.Image = in.Address.In(tenant), image.Address
	}
}

func TestSlowDownloadHoldsNobodysPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, source := newLab(t, 1, false), &slowSource{}
		images := &disk.Images{Source: source, Cache: disk.NewCache(disk.CacheOptions{})}
		l.opts.Images, l.opts.Prefetch, l.opts.Parallelism = reconcile.Images{Images: images}, images, 2
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.apply()
		l.wantOwnImage("red", "slow", 8)
		l.approve()
		synctest.Wait()
		l.wantOwnImage("blue", "fast", 1)
		l.apply()
		if l.runningTotal() != 2 || source.waiting.Load() != 9 {
			t.Errorf("%d downloads\n%s", source.waiting.Load(), l.dump())
		}

		// Nor does it keep the copy of an image that another stack has replaced.
		for _, file := range []string{"old", "new"} {
			l.wantOwnImage("green", file, 0)
			l.apply()
			if err := l.c.Housekeeping(t.Context()); err != nil || len(l.images()) != 3 {
				t.Errorf("with the %s image: %v, %v", file, l.images(), err)
			}
		}

		l.wantOwnImage("red", "fast", 8)
		l.apply()
		if synctest.Wait(); l.runningTotal() != 10 || source.waiting.Load() != 0 {
			t.Errorf("%d downloads after the URL was corrected\n%s", source.waiting.Load(), l.dump())
		}
	})
}

func TestRefusedSourceIsAWarningWhereItIsInForce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var refusal error
		l := newLab(t, 1, false)
		l.opts.CheckSource = func(string) error { return refusal }
		l.startController()
		defer l.kill()
		l.spec.Quotas = []spec.Quota{{Stack: "red", Limits: map[spec.Resource]int64{spec.QuotaDisk: 20 << 10}}}
		l.apply()
		l.wantOwnImage("red", "old", 1)
		l.spec.Images[0].Precache = nil
		l.apply()
		want := disk.Allowance{Stored: 1, Disk: 20 << 30, Usable: 10 << 30}
		if got := reconcile.ImageAllowance(l.rec.State(), "red/image.own", 1); got != want {
			t.Errorf("its limits are %+v", got)
		}
		refusal = disk.ErrSource
		if p := l.plan(); p.Blocked() != nil || !strings.Contains(fmt.Sprint(p.Warnings), "image_sources") {
			t.Errorf("in force: %v, %v", p.Errors, p.Warnings)
		}
		l.wantOwnImage("red", "new", 1)
		if m := l.plan().Blocked(); m == nil || m.Code != plan.CodeImageSource {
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
		l := newLab(t, 2, false)
		current := l.opts.Images.(reconcile.Images)
		l.opts.Images = earlierImages{current}
		l.startController()
		l.spec.Images = append(l.spec.Images,
			spec.Image{Address: "image.dvd", Name: "dvd", Location: "/dvd.iso", Format: spec.FormatISO})
		l.wantInstances(1)
		l.spec.Instances[0].CDROMs = []spec.CDROM{{Image: "image.dvd"}}
		l.applyOnFirst()
		before := l.images()
		l.kill()
		l.opts.Images = current
		l.startController()
		defer l.kill()
		l.spec.Instances[0].CDROMs = []spec.CDROM{{Image: "image.dvd"}, {}}
		l.apply()
		if l.passDays(2); len(before) != 2 || !slices.Equal(l.images(), before) {
			t.Errorf("%v have become %v", before, l.images())
		}
		l.setMode(1, spec.ModeDrain)
		if l.apply(); l.runningByHost()["kvm2"] != 1 {
			t.Errorf("it has not moved\n%s", l.dump())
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
func (l *lab) restartWith(source disk.Source) {
	l.kill()
	images := &disk.Images{Source: source, Cache: disk.NewCache(disk.CacheOptions{})}
	l.opts.Images, l.opts.Prefetch = reconcile.Images{Images: images}, images
	l.startController()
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
			l := newLab(t, 1, false)
			l.opts.Images.(reconcile.Images).Images.Source = disk.Simulated{Size: 1 << 20}
			l.opts.Images = earlierImages{l.opts.Images.(reconcile.Images)}
			l.startController()
			defer l.kill()
			l.apply()
			build := func(stack string, n int) {
				l.wantOwnImage(stack, "os", n)
				l.spec.Images[0].Format, l.spec.Images[0].Checksum = c.format, "sha256:"+strings.Repeat("1", 64)
				if c.before > 0 {
					l.spec.Images[0].Precache = nil
				}
				l.apply()
			}
			build("red", c.before)
			l.restartWith(goneSource{})
			if build(c.stack, 2); l.runningTotal() != c.want {
				t.Errorf("%+v\n%s", c, l.dump())
			}
		})
	}
}

func TestShortNameStandsInForASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, false)
		l.opts.Images.(reconcile.Images).Images.Source = disk.Simulated{Size: 1 << 20}
		l.opts.Images = earlierImages{l.opts.Images.(reconcile.Images)}
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.applyOnFirst()
		l.do(plan.Ask{Action: plan.AskSnapshot, Instance: "instance.vm[0]"})
		snapshot := l.lastOperation(state.TakeSnapshot).Snapshot.Address
		l.useWholeChecksum(snapshot) // As the releases that made short names did.
		build := func(n int) {
			l.wantInstances(n)
			for i := 1; i < n; i++ {
				l.spec.Instances[i].Image, l.spec.Instances[i].Host = snapshot, "host.kvm2"
			}
			l.apply()
		}
		build(2)
		l.restartWith(goneSource{})
		l.world.SetCondition("kvm1", sim.Down)
		if build(3); l.runningByHost()["kvm2"] != 2 || len(l.images()) > 2 {
			t.Errorf("%v\n%s", l.images(), l.dump())
		}
	})
}

func TestResumedBuildGivesUpOnASlowImage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.opts.Images.(reconcile.Images).Images.Source = &slowSource{} // Without a prefetch, the build starts.
		l.startController()
		defer l.kill()
		l.apply()
		l.wantOwnImage("red", "slow", 1)
		l.approve()
		time.Sleep(time.Minute)
		l.restartWith(&slowSource{})
		time.Sleep(6 * time.Minute)
		if op := l.lastOperation(state.Create); !op.Phase.Final() || !strings.Contains(op.Error, "apply again") {
			t.Error(l.dump())
		}
	})
}

// useWholeChecksum gives a snapshot the SHA-256 of its file as its digest, and no other checksum.
func (l *lab) useWholeChecksum(snapshot spec.Address) {
	l.rewriteRecord(func(st *state.State) {
		s, _ := st.Snapshots.Get(string(snapshot))
		sum := sha256.New()
		_, err := transfer.Download(l.t.Context(), l.world.OpenDirect(s.Host.Label()), disk.At(s.Host, s.Pool, s.Disk.Path), sum, func(int64, int64) {})
		l.must(err)
		s.Digest, s.Checksum = fmt.Sprintf("sha256:%x", sum.Sum(nil)), ""
	})
}
