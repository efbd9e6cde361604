package reconcile_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// TestUnusedImages: a cached image is evicted a day after it last backed a disk, trashed disks included, and is fetched
// again when needed.
func TestUnusedImages(t *testing.T) {
	for _, shared := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 2, shared)
			most := map[bool]int{true: 1, false: 2}[shared]
			f.startController()
			defer f.kill()
			tidy := func(after time.Duration, want int) {
				t.Helper()
				time.Sleep(after)
				if err := f.c.Housekeeping(t.Context()); err != nil {
					t.Fatal(err)
				}
				if got := f.images(); len(got) != want {
					t.Errorf("shared %v: images %v, want %d", shared, got, want)
				}
			}
			f.wantInstances(2)
			f.apply()
			tidy(0, most)
			tidy(48*time.Hour, most) // it backs the guests' disks
			f.wantInstances(0)
			f.apply()
			tidy(23*time.Hour, most) // it backs trashed disks
			tidy(2*time.Hour, most)
			if f.rec.State().Trash.Len() != 0 || f.rec.State().Images.Len() != most {
				t.Fatalf("%d in the trash, %d images on record", f.rec.State().Trash.Len(), f.rec.State().Images.Len())
			}
			tidy(23*time.Hour, most)
			tidy(2*time.Hour, 0)
			if n := f.rec.State().Images.Len(); n != 0 {
				t.Errorf("%d images on record that are gone", n)
			}
			f.wantInstances(2)
			f.apply()
			f.checkConverged()
			tidy(0, most)
			f.checkInvariants()
		})
	}
}

// TestUnusedMedia: an ISO stays while a drive holds it, and is evicted a day after it was ejected.
func TestUnusedMedia(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.startController()
		defer f.kill()
		tidy := func(after time.Duration, want int) {
			t.Helper()
			time.Sleep(after)
			if err := f.c.Housekeeping(t.Context()); err != nil || len(f.images()) != want {
				t.Errorf("images %v, want %d: %v", f.images(), want, err)
			}
		}
		f.spec.Images = append(f.spec.Images,
			spec.Image{Address: "image.dvd", Name: "dvd", Location: "/dvd.iso", Format: spec.FormatISO})
		f.wantInstances(1)
		f.spec.Instances[0].Image, f.spec.Instances[0].CDROMs = "", []spec.CDROM{{Image: "image.dvd"}}
		f.apply()
		tidy(0, 1)
		tidy(48*time.Hour, 1)
		f.wantInstances(1)
		f.spec.Instances[0].Image = ""
		f.apply()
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
				f := newFleet(t, 1, false)
				if elsewhere := strings.HasSuffix(use, "elsewhere") || use == "silent"; elsewhere {
					f = newFleet(t, 2, true)
					f.setMode(2, spec.ModeDrain)
					f.spec.Pools = append(f.spec.Pools,
						spec.Pool{Address: "pool.own", Name: "own", Type: spec.PoolDir, Path: "/srv/own"})
				}
				f.startController()
				defer f.kill()
				f.wantInstances(1)
				f.apply()
				image := f.images()[0]
				pool, behind := hypervisor.Pool{Path: "/srv/vms"}, f.world.OpenDirect("kvm1")
				var err error
				switch use {
				case "silent":
					f.spec.Instances[0].TrashRetention = 0 // The trash would wait for the host too.
					f.apply()
					f.wantInstances(0)
					f.apply()
					f.must(f.c.Housekeeping(t.Context()))
					f.world.SetCondition("kvm2", sim.Cut)
					defer func() {
						told := 0
						for _, note := range f.notes() {
							if strings.HasPrefix(note, "host.kvm2 images: unused ones are kept") {
								told++
							}
						}
						if told != 1 {
							t.Errorf("the history says %d times what keeps it: %q", told, f.notes())
						}
						f.world.SetCondition("kvm2", sim.Up)
						if err := f.c.Housekeeping(t.Context()); err != nil || len(f.images()) != 0 {
							t.Errorf("when it answers again: %v, images %v", err, f.images())
						}
					}()
				case "backing elsewhere":
					own := hypervisor.Pool{Path: "/srv/own"}
					if _, err = f.openHost(2).EnsurePool(t.Context(), own); err != nil {
						t.Fatal(err)
					}
					_, err = f.openHost(2).CreateVolume(t.Context(), own,
						hypervisor.VolumeSpec{Name: "mine.qcow2", Format: "qcow2", Bytes: 1 << 30,
							BackingPath: image, BackingFormat: "qcow2"})
				case "backing":
					_, err = behind.CreateVolume(t.Context(), pool,
						hypervisor.VolumeSpec{Name: "mine.qcow2", Format: "qcow2", Bytes: 1 << 30,
							BackingPath: image, BackingFormat: "qcow2"})
				case "disk", "disk elsewhere":
					if use == "disk elsewhere" {
						behind = f.openHost(2)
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
				f.wantInstances(0)
				f.apply()
				f.passDays(3)
				if got := f.images(); len(got) != 1 {
					t.Errorf("images %v, want one", got)
				}
			})
		})
	}
}

// TestImagesBesideAFencedHost: a fenced or gone host doesn't prevent eviction.
func TestImagesBesideAFencedHost(t *testing.T) {
	for name, say := range map[string]func(*fleet){
		"fenced": func(f *fleet) { f.setMode(2, spec.ModeFenced) },
		"gone":   func(f *fleet) { f.declareHostGone("host.kvm2") },
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, 2, true)
			f.setMode(2, spec.ModeDrain)
			f.startController()
			defer f.kill()
			f.wantInstances(1)
			f.apply()
			f.world.SetCondition("kvm2", sim.Cut)
			say(f)
			f.wantInstances(0)
			f.apply()
			f.passDays(3)
			if got := f.images(); len(got) != 0 {
				t.Errorf("%s: images %v, want none", name, got)
			}
		})
	}
}

// TestImagesWithUnreadHosts: images are kept, because they may back guests that an old record doesn't know.
func TestImagesWithUnreadHosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, true)
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.apply()
		f.wantInstances(0)
		f.apply()
		f.mustCommit(state.Command{Outdate: &state.Outdate{Why: "restored", Incomplete: true}})
		tidy := func(want int) {
			t.Helper()
			f.passDays(3)
			if got := f.images(); len(got) != want {
				t.Errorf("images %v, want %d", got, want)
			}
		}
		tidy(1)
		wanted := f.copySpec()
		if err := f.c.Takeover(t.Context(), &wanted, nil, "test"); err != nil {
			t.Fatal(err)
		}
		tidy(0)
	})
}

// TestSilentHostIsToldOf checks that an unreachable host is noted once the history accepts the note.
func TestSilentHostIsToldOf(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, true)
		rec := &noteLosingRecord{Record: f.rec}
		f.record = rec
		f.setMode(2, spec.ModeDrain)
		f.startController()
		defer f.kill()
		f.wantInstances(1)
		f.spec.Instances[0].TrashRetention = 0 // The trash would wait for the host too.
		f.apply()
		f.wantInstances(0)
		f.apply()
		f.must(f.c.Housekeeping(t.Context()))
		f.world.SetCondition("kvm2", sim.Cut)
		told := func(want int) {
			t.Helper()
			n := 0
			for _, note := range f.notes() {
				if strings.HasPrefix(note, "host.kvm2 images: ") {
					n++
				}
			}
			if n != want {
				t.Errorf("told %d times, want %d: %q", n, want, f.notes())
			}
		}
		for range 2 {
			time.Sleep(25 * time.Hour)
			rec.times.Store(1)
			_ = f.c.Housekeeping(t.Context())
		}
		told(0)
		rec.times.Store(0)
		f.passDays(2)
		told(1)
	})
}
