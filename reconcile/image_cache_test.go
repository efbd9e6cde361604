package reconcile_test

import (
	"path"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// images lists the cached images that hosts have, by path.
func (l *lab) images() []string {
	var found []string
	for _, d := range l.world.Truth().Disks {
		if strings.HasPrefix(path.Base(d.Path), "np-image-") && path.Ext(d.Path) != ".ok" {
			found = append(found, d.Path)
		}
	}
	return found
}

// TestUnusedImages: a cached image is evicted a day after it last backed a disk, trashed disks included, and is fetched
// again when needed.
func TestUnusedImages(t *testing.T) {
	for _, shared := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 2, shared)
			most := map[bool]int{true: 1, false: 2}[shared]
			l.startController()
			defer l.kill()
			tidy := func(after time.Duration, want int) {
				t.Helper()
				time.Sleep(after)
				if err := l.c.Housekeeping(t.Context()); err != nil {
					t.Fatal(err)
				}
				if got := l.images(); len(got) != want {
					t.Errorf("shared %v: images %v, want %d", shared, got, want)
				}
			}
			l.wantInstances(2)
			l.apply()
			tidy(0, most)
			tidy(48*time.Hour, most) // it backs the guests' disks
			l.wantInstances(0)
			l.apply()
			tidy(23*time.Hour, most) // it backs trashed disks
			tidy(2*time.Hour, most)
			if l.rec.State().Trash.Len() != 0 || l.rec.State().Images.Len() != most {
				t.Fatalf("%d in the trash, %d images on record", l.rec.State().Trash.Len(), l.rec.State().Images.Len())
			}
			tidy(23*time.Hour, most)
			tidy(2*time.Hour, 0)
			if n := l.rec.State().Images.Len(); n != 0 {
				t.Errorf("%d images on record that are gone", n)
			}
			l.wantInstances(2)
			l.apply()
			l.checkConverged()
			tidy(0, most)
			l.checkInvariants()
		})
	}
}

// TestUnusedMedia: an ISO stays while a drive holds it, and is evicted a day after it was ejected.
func TestUnusedMedia(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.startController()
		defer l.kill()
		tidy := func(after time.Duration, want int) {
			t.Helper()
			time.Sleep(after)
			if err := l.c.Housekeeping(t.Context()); err != nil || len(l.images()) != want {
				t.Errorf("images %v, want %d: %v", l.images(), want, err)
			}
		}
		l.spec.Images = append(l.spec.Images,
			spec.Image{Address: "image.dvd", Name: "dvd", Location: "/dvd.iso", Format: spec.FormatISO})
		l.wantInstances(1)
		l.spec.Instances[0].Image, l.spec.Instances[0].CDROMs = "", []spec.CDROM{{Image: "image.dvd"}}
		l.apply()
		tidy(0, 1)
		tidy(48*time.Hour, 1)
		l.wantInstances(1)
		l.spec.Instances[0].Image = ""
		l.apply()
		tidy(23*time.Hour, 1)
		tidy(2*time.Hour, 0)
	})
}

// TestImagesThatAreKept: images that foreign disks or domains use are never evicted, nor are files not known to be
// ours. On shared storage any host may be the user, including an unreachable one.
func TestImagesThatAreKept(t *testing.T) {
	for _, use := range []string{"backing", "disk", "never used", "disk elsewhere", "backing elsewhere", "silent"} {
		t.Run(use, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, 1, false)
				if elsewhere := strings.HasSuffix(use, "elsewhere") || use == "silent"; elsewhere {
					l = newLab(t, 2, true)
					l.setMode(2, spec.ModeDrain)
					l.spec.Pools = append(l.spec.Pools,
						spec.Pool{Address: "pool.own", Name: "own", Type: spec.PoolDir, Path: "/srv/own"})
				}
				l.startController()
				defer l.kill()
				l.wantInstances(1)
				l.apply()
				image := l.images()[0]
				pool, behind := hypervisor.Pool{Path: "/srv/vms"}, l.world.OpenDirect("kvm1")
				var err error
				switch use {
				case "silent":
					l.spec.Instances[0].TrashRetention = 0 // The trash would wait for the host too.
					l.apply()
					l.wantInstances(0)
					l.apply()
					l.must(l.c.Housekeeping(t.Context()))
					l.world.SetCondition("kvm2", sim.Cut)
					defer func() {
						told := 0
						for _, note := range l.notes() {
							if strings.HasPrefix(note, "host.kvm2 images: unused ones are kept") {
								told++
							}
						}
						if told != 1 {
							t.Errorf("the history says %d times what keeps it: %q", told, l.notes())
						}
						l.world.SetCondition("kvm2", sim.Up)
						if err := l.c.Housekeeping(t.Context()); err != nil || len(l.images()) != 0 {
							t.Errorf("when it answers again: %v, images %v", err, l.images())
						}
					}()
				case "backing elsewhere":
					own := hypervisor.Pool{Path: "/srv/own"}
					if _, err = l.openHost(2).EnsurePool(t.Context(), own); err != nil {
						t.Fatal(err)
					}
					_, err = l.openHost(2).CreateVolume(t.Context(), own,
						hypervisor.VolumeSpec{Name: "mine.qcow2", Format: "qcow2", Bytes: 1 << 30,
							BackingPath: image, BackingFormat: "qcow2"})
				case "backing":
					_, err = behind.CreateVolume(t.Context(), pool,
						hypervisor.VolumeSpec{Name: "mine.qcow2", Format: "qcow2", Bytes: 1 << 30,
							BackingPath: image, BackingFormat: "qcow2"})
				case "disk", "disk elsewhere":
					if use == "disk elsewhere" {
						behind = l.openHost(2)
					}
					err = behind.DefineDomain(t.Context(), hypervisor.Definition{
						UUID: "33333333-3333-4333-8333-333333333333", Name: "mine", VirtType: "kvm",
						VCPUs: 1, MemoryMiB: 64,
						Disks: []hypervisor.Disk{{Path: image, Format: "qcow2", Role: hypervisor.DiskRoot}},
					})
				case "never used":
					for _, name := range []string{"np-image-0123456789ab.qcow2", "np-image-0123456789ab.ok"} {
						if _, err = behind.CreateVolume(t.Context(), pool,
							hypervisor.VolumeSpec{Name: name, Format: "raw", Bytes: 512}); err != nil {
							t.Fatal(err)
						}
					}
				}
				if err != nil {
					t.Fatal(err)
				}
				l.wantInstances(0)
				l.apply()
				l.passDays(3)
				if got := l.images(); len(got) != 1 {
					t.Errorf("images %v, want one", got)
				}
			})
		})
	}
}

// TestImagesBesideAFencedHost: a fenced or gone host doesn't prevent eviction.
func TestImagesBesideAFencedHost(t *testing.T) {
	for name, say := range map[string]func(*lab){
		"fenced": func(l *lab) { l.setMode(2, spec.ModeFenced) },
		"gone":   func(l *lab) { l.declareHostGone("host.kvm2") },
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 2, true)
			l.setMode(2, spec.ModeDrain)
			l.startController()
			defer l.kill()
			l.wantInstances(1)
			l.apply()
			l.world.SetCondition("kvm2", sim.Cut)
			say(l)
			l.wantInstances(0)
			l.apply()
			l.passDays(3)
			if got := l.images(); len(got) != 0 {
				t.Errorf("%s: images %v, want none", name, got)
			}
		})
	}
}

// TestImagesWithUnreadHosts: images are kept, because they may back guests that an old record doesn't know.
func TestImagesWithUnreadHosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, true)
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.apply()
		l.wantInstances(0)
		l.apply()
		l.mustCommit(state.Command{Outdate: &state.Outdate{Why: "restored", Incomplete: true}})
		tidy := func(want int) {
			t.Helper()
			l.passDays(3)
			if got := l.images(); len(got) != want {
				t.Errorf("images %v, want %d", got, want)
			}
		}
		tidy(1)
		wanted := l.copySpec()
		if err := l.c.Takeover(t.Context(), &wanted, nil, "test"); err != nil {
			t.Fatal(err)
		}
		tidy(0)
	})
}

// TestSilentHostIsToldOf checks that an unreachable host is noted once the history accepts the note.
func TestSilentHostIsToldOf(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 2, true)
		rec := &noteLosingRecord{Record: l.rec}
		l.record = rec
		l.setMode(2, spec.ModeDrain)
		l.startController()
		defer l.kill()
		l.wantInstances(1)
		l.spec.Instances[0].TrashRetention = 0 // The trash would wait for the host too.
		l.apply()
		l.wantInstances(0)
		l.apply()
		l.must(l.c.Housekeeping(t.Context()))
		l.world.SetCondition("kvm2", sim.Cut)
		told := func(want int) {
			t.Helper()
			n := 0
			for _, note := range l.notes() {
				if strings.HasPrefix(note, "host.kvm2 images: ") {
					n++
				}
			}
			if n != want {
				t.Errorf("told %d times, want %d: %q", n, want, l.notes())
			}
		}
		for range 2 {
			time.Sleep(25 * time.Hour)
			rec.times.Store(1)
			_ = l.c.Housekeeping(t.Context())
		}
		told(0)
		rec.times.Store(0)
		l.passDays(2)
		told(1)
	})
}
