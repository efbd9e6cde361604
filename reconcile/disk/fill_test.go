package disk

import (
	"context"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// volumeOf returns the block of a volume that is filled from a disk of an image.
func volumeOf(image spec.Image, disk string) *spec.Volume {
	v := &spec.Volume{Address: spec.NewAddress("volume", "v"+disk), Size: workshopDisk / mib, Disk: disk}
	v.SetFile(image)
	return v
}

func (w *workshop) fetchDisk(v *spec.Volume) (File, error) {
	return (&Images{Source: w.store}).FetchDisk(w.Context(), v.File(), v.Disk, nil)
}

// copies returns the files in the store that have content.
func (w *workshop) copies() (names []string) {
	err := filepath.WalkDir(w.store.dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() && filepath.Ext(path) != ".json" {
			names = append(names, e.Name())
		}
		return err
	})
	if err != nil {
		w.Fatal(err)
	}
	return names
}

func TestSourcesLeaveNoCopy(t *testing.T) {
	for name, c := range map[string]struct{ script, source, format, disk, want string }{
		"ova":         {makeOVA, "a.ova", "ova", "2", "data.raw"},
		"ovf":         {manifest, "a.ovf", "ovf", "1", "disk.raw"},
		"descriptor":  {makeESXi, "a.vmdk", "vmdk", "", "disk.raw"},
		"sparse vmdk": {"to vmdk s.vmdk", "s.vmdk", "vmdk", "", "disk.raw"},
		"v2v raw":     {"cp disk.raw a-sda", "a-sda", "raw", "", "disk.raw"},
		"v2v qcow2":   {"to qcow2 a-sda", "a-sda", "qcow2", "", "disk.raw"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorkshop(t)
			w.export(plainHref)
			w.sh(c.script)
			image := w.image(c.source)
			image.Format = c.format
			v := volumeOf(image, c.disk)
			if _, err := CheckSource(v); err != nil {
				t.Fatal(err)
			}
			file, err := w.fetchDisk(v)
			if err != nil {
				t.Fatal(err)
			}
			w.sh(fmt.Sprintf("qemu-img compare %s %s", c.want, file.Path))
			file.Discard()
			if _, err := os.Stat(image.Location); err != nil || len(w.copies()) > 0 {
				t.Errorf("the source: %v; in the store: %v", err, w.copies())
			}
		})
	}
}

// A server has only the parcel, which serves all disks of an appliance.
func TestSourcesArriveAsParcels(t *testing.T) {
	for source, c := range map[string]struct {
		script string
		disks  map[string]string
	}{
		"a.ovf":  {manifest, map[string]string{"1": "disk.raw", "2": "data.raw"}},
		"a.vmdk": {makeESXi, map[string]string{"": "disk.raw"}},
	} {
		w := newWorkshop(t)
		w.export(plainHref)
		w.sh(c.script)
		image, _ := w.ship(source)
		for disk, want := range c.disks {
			file, err := w.fetchDisk(volumeOf(image, disk))
			if err != nil {
				t.Fatal(err)
			}
			w.sh(fmt.Sprintf("qemu-img compare %s %s", want, file.Path))
			if file.Discard(); len(w.copies()) > 0 {
				t.Errorf("%s has left %v", source, w.copies())
			}
		}
	}
}

func TestUnusableSourcesAreRefused(t *testing.T) {
	for says, c := range map[string]struct {
		script, source, disk string
	}{
		"a.vmdk.lck says that its machine is running": {makeESXi + "mkdir a.vmdk.lck", "a.vmdk", ""},
		"a.vmx.lck says":      {makeESXi + "touch a.vmx.lck", "a-flat.vmdk", ""},
		`needs size = "1GiB"`: {makeOVA, "a.ova", "3"},
		"has no disk":         {makeOVA, "a.ova", "4"},
		"copy a-flat.vmdk":    {makeESXi + "rm a-flat.vmdk", "a.vmdk", ""},
		"not a qcow2 file":    {"cp disk.raw a-sda", "a-sda", ""},
	} {
		w := newWorkshop(t)
		w.export(plainHref)
		w.sh(c.script)
		if _, err := CheckSource(volumeOf(w.image(c.source), c.disk)); !strings.Contains(fmt.Sprint(err), says) {
			t.Errorf("%v, want %s", err, says)
		}
	}
}

func TestSourceMustBeAsPlanned(t *testing.T) {
	w := newWorkshop(t)
	v := volumeOf(w.image("disk.raw"), "")
	v.Digest, _ = w.store.Digest(t.Context(), v.File(), nil)
	w.sh("truncate -s 4M disk.raw")
	if _, err := w.fetchDisk(v); !strings.Contains(fmt.Sprint(err), "has changed since the plan") {
		t.Error(err)
	}
}

// Only data needs room, so a thick disk that is largely empty fits where its file would not.
func TestConversionWithoutRoomIsRefusedEarly(t *testing.T) {
	w := newWorkshop(t)
	w.store.freeSpace = func(string) (int64, error) { return keepFree + 2*mib, nil }
	w.sh("yes | head -c 8M > full.raw")
	if _, err := w.fetchDisk(volumeOf(w.image("full.raw"), "")); !strings.Contains(fmt.Sprint(err), "at least 8 MiB") {
		t.Error(err)
	}
	if _, err := w.fetchDisk(volumeOf(w.image("disk.raw"), "")); err != nil {
		t.Error(err)
	}
}

// An empty ext4 has a bitmap at the start of every 2 GiB, and zeros nearly everywhere else.
func TestEmptyFileSystemNeedsLittleRoom(t *testing.T) {
	const size, spacing = 512 << 30, 2 << 30
	f, err := os.Create(filepath.Join(t.TempDir(), "ext4.raw"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if runtime.GOOS != "linux" || f.Truncate(size) != nil {
		t.Skip("it takes a large sparse file")
	}
	for at := int64(0); at < size; at += spacing {
		if _, err := f.WriteAt([]byte{0xff}, at); err != nil {
			t.Fatal(err)
		}
	}
	if room := (layer{file: f, size: size, format: "raw"}).leastRoom(""); room > mib {
		t.Errorf("it needs at least %d MiB", room/mib)
	}
}

// At 1 Gbit/s it takes ten hours to read 4 TiB, even if all are zeros and nothing is written.
func TestLargeEmptyDiskHasTimeToConvert(t *testing.T) {
	w := newWorkshop(t)
	w.sh("to qcow2 a.qcow2; truncate -s 20M a.qcow2; gzip -1 a.qcow2")
	v := volumeOf(spec.Image{Location: filepath.Join(w.dir, "a.qcow2.gz"), Format: "qcow2", Compression: "gz"}, "")
	for bytes, isInTime := range map[int64]bool{4 << 40: true, 1 << 30: false} {
		synctest.Test(t, func(t *testing.T) {
			s := newStore(t)
			s.opts.MaxBytes = DefaultMaxBytes
			s.freeSpace = func(string) (int64, error) {
				<-time.After(5 * time.Hour)
				return 1 << 50, nil
			}
			ctx, end := WithFill(t.Context(), bytes)
			defer end()
			if _, err := (&Images{Source: s}).FetchDisk(ctx, v.File(), "", nil); (err == nil) != isInTime {
				t.Errorf("%d bytes: %v", bytes, err)
			}
		})
	}
}

func TestFillsTakeTurnsWhenRoomIsShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(t)
		s.freeSpace = func(string) (int64, error) { return 2*keepFree + 100, nil }
		admitted := make(chan int64, 3)
		begin := func(bytes int64) context.CancelFunc {
			ctx, end := WithFill(t.Context(), bytes)
			go func() {
				if s.awaitRoom(ctx) == nil {
					admitted <- bytes
				}
			}()
			synctest.Wait()
			return end
		}
		endFirst, endSecond, _ := begin(60), begin(40), begin(500)
		endFirst()
		if synctest.Wait(); len(admitted) != 2 {
			t.Fatalf("%d have begun", len(admitted))
		}
		endSecond()
		if synctest.Wait(); len(admitted) != 3 {
			t.Error("the large one doesn't begin although it is alone")
		}
	})
}

// An appliance is downloaded once for all its volumes, and stays until the last of them is filled.
func TestSweepKeepsOnlyWhatVolumesWaitFor(t *testing.T) {
	w := newWorkshop(t)
	w.export(plainHref)
	w.sh(makeOVA + "sha256sum a.ova > SUMS")
	web := httptest.NewServer(http.FileServer(http.Dir(w.dir)))
	defer web.Close()
	image := spec.Image{Location: web.URL + "/a.ova", Checksum: web.URL + "/SUMS", Format: "ova"}
	s := &spec.Spec{Volumes: []spec.Volume{*volumeOf(image, "1"), *volumeOf(image, "2")}}
	for i := range s.Volumes {
		if _, err := w.fetchDisk(&s.Volumes[i]); err != nil {
			t.Fatal(err)
		}
		w.sh("rm -f a.ova")
	}
	st := state.State{Desired: state.NewDesired(s)}
	want := func(when string, files int) {
		t.Helper()
		if SweepSources(w.store.dir, func() state.State { return st }); len(w.copies()) != files {
			t.Errorf("%s: %v", when, w.copies())
		}
	}
	st.Volumes = st.Volumes.With("volume.v1", &state.Volume{Making: true})
	want("while one is being filled", 3)
	st.Volumes = st.Volumes.With("volume.v1", &state.Volume{})
	want("while one waits", 1)
	st.Volumes, st.ClusterID = st.Volumes.With("volume.v2", &state.Volume{}), "other"
	want("for another fleet", 1)
	st.ClusterID = ""
	want("at the end", 0)
}
