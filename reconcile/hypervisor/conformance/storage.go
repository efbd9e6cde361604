package conformance

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

const mib = 1 << 20

func testStorage(t *testing.T, s *suite) {
	t.Run("Pools", s.checkPools)
	t.Run("Volumes", s.checkVolumes)
	t.Run("CDROM", s.checkCDROM)
	t.Run("Overlay", s.checkOverlay)
	t.Run("Shared", s.checkShared)
	t.Run("Subfolder", s.checkSubfolder)
	t.Run("Resize", s.checkResize)
	t.Run("OddSize", s.checkOddSize)
	t.Run("Selection", s.checkSelection)
	t.Run("Replaced", s.checkReplaced)
}

func (s *suite) checkPools(t *testing.T) {
	ctx := t.Context()
	for range 2 { // the first round creates the pools and the second finds them
		for _, pool := range []hypervisor.Pool{s.SharedPool, s.LocalPool} {
			info, err := s.a.EnsurePool(ctx, pool)
			must(t, err)
			if info.Capacity < 1 || info.Available < 1 || info.Available > info.Capacity {
				t.Errorf("pool %s: odd sizes %+v", pool.Path, info)
			}
		}
	}
	for range 2 {
		_, err := s.a.EnsurePool(ctx, s.MissingPool)
		wantErr(t, "shared pool without its directory", err, hypervisor.ErrNotFound)
	}
	_, err := s.a.ListVolumes(ctx, hypervisor.Pool{Path: path.Join(s.LocalPool.Path, "never-made")})
	wantErr(t, "list an unknown pool", err, hypervisor.ErrNotFound)
}

func (s *suite) checkVolumes(t *testing.T) {
	ctx := t.Context()
	name := volumeName("plain.qcow2")
	spec := hypervisor.VolumeSpec{Name: name, Format: "qcow2", Bytes: 8 * mib}
	made := s.createVolume(t, s.a, s.LocalPool, spec)
	if made.Name != name || made.Format != "qcow2" || made.Bytes != 8*mib ||
		made.Path != path.Join(s.LocalPool.Path, name) {
		t.Errorf("created volume: %+v", made)
	}
	_, err := s.a.CreateVolume(ctx, s.LocalPool, spec)
	wantErr(t, "create again", err, hypervisor.ErrExists)
	got, err := s.a.GetVolume(ctx, s.LocalPool, name)
	must(t, err)
	if got.Name != name || got.Bytes != 8*mib {
		t.Errorf("read volume: %+v", got)
	}
	listed, err := s.a.ListVolumes(ctx, s.LocalPool)
	must(t, err)
	sorted := slices.IsSortedFunc(listed, func(x, y hypervisor.Volume) int {
		return bytes.Compare([]byte(x.Name), []byte(y.Name))
	})
	if !sorted || !slices.ContainsFunc(listed, func(v hypervisor.Volume) bool { return v.Name == name }) {
		t.Errorf("list lacks %s or isn't in order: %+v", name, listed)
	}
	_, err = s.b.GetVolume(ctx, s.LocalPool, name)
	if !errors.Is(err, hypervisor.ErrNotFound) {
		t.Errorf("a local volume is seen on the other host (%v)", err)
	}
	must(t, s.a.DeleteVolume(ctx, s.LocalPool, name))
	wantErr(t, "delete again", s.a.DeleteVolume(ctx, s.LocalPool, name), hypervisor.ErrNotFound)
	_, err = s.a.GetVolume(ctx, s.LocalPool, name)
	wantErr(t, "read a deleted one", err, hypervisor.ErrNotFound)
	for _, bad := range []string{"", "..", "a/b"} {
		_, err = s.a.CreateVolume(ctx, s.LocalPool, hypervisor.VolumeSpec{Name: bad, Format: "raw", Bytes: mib})
		wantErr(t, "create a volume named "+bad, err, hypervisor.ErrRefused)
	}
}

// checkCDROM checks that a raw volume is still reported as raw when it holds a CD-ROM file system.
func (s *suite) checkCDROM(t *testing.T) {
	ctx := t.Context()
	disc := make([]byte, mib)
	copy(disc[16*2048:], "\x01CD001\x01")
	name := volumeName("config.img")
	s.createVolume(t, s.a, s.LocalPool, hypervisor.VolumeSpec{Name: name, Format: "raw", Bytes: mib})
	must(t, s.a.UploadVolume(ctx, s.LocalPool, name, bytes.NewReader(disc), mib, nil))
	_, err := s.a.EnsurePool(ctx, s.LocalPool)
	must(t, err)
	if got, err := s.a.GetVolume(ctx, s.LocalPool, name); err != nil || got.Format != "raw" || got.Bytes != mib {
		t.Errorf("with a CD-ROM's file system on it: %+v, %v", got, err)
	}
}

func (s *suite) checkOverlay(t *testing.T) {
	base := s.createVolume(t, s.a, s.LocalPool,
		hypervisor.VolumeSpec{Name: volumeName("base.qcow2"), Format: "qcow2", Bytes: 4 * mib})
	overlay := s.createVolume(t, s.a, s.LocalPool, hypervisor.VolumeSpec{
		Name: volumeName("overlay.qcow2"), Format: "qcow2", Bytes: 16 * mib, BackingPath: base.Path,
		BackingFormat: "qcow2",
	})
	if overlay.BackingPath != base.Path || overlay.Bytes != 16*mib {
		t.Errorf("overlay: %+v", overlay)
	}
	var file bytes.Buffer
	must(t, s.a.DownloadVolume(t.Context(), s.LocalPool, overlay.Name, &file, nil))
	if int64(file.Len()) != overlay.FileBytes {
		t.Errorf("the overlay's file is said to have %d bytes and has %d", overlay.FileBytes, file.Len())
	}
	_, err := s.a.CreateVolume(t.Context(), s.LocalPool, hypervisor.VolumeSpec{
		Name: volumeName("guessed.qcow2"), Format: "qcow2", Bytes: mib, BackingPath: base.Path,
	})
	wantErr(t, "overlay without the backing format", err, hypervisor.ErrRefused)
}

// checkShared checks that each host sees the other's volumes in a shared pool at once, and doesn't overwrite them.
func (s *suite) checkShared(t *testing.T) {
	ctx := t.Context()
	_, err := s.b.EnsurePool(ctx, s.SharedPool)
	must(t, err)
	spec := hypervisor.VolumeSpec{Name: volumeName("shared.qcow2"), Format: "qcow2", Bytes: mib}
	s.createVolume(t, s.a, s.SharedPool, spec)
	_, err = s.b.GetVolume(ctx, s.SharedPool, spec.Name)
	must(t, err)
	spec.Name = volumeName("shared.qcow2")
	s.createVolume(t, s.a, s.SharedPool, spec)
	_, err = s.b.CreateVolume(ctx, s.SharedPool, spec)
	wantErr(t, "create what the other host has made", err, hypervisor.ErrExists)
	must(t, s.b.DeleteVolume(ctx, s.SharedPool, spec.Name))
	wantErr(t, "delete what the other host has deleted", s.a.DeleteVolume(ctx, s.SharedPool, spec.Name),
		hypervisor.ErrNotFound)
}

func (s *suite) checkOddSize(t *testing.T) {
	const size = 2*mib + 512
	for _, format := range []string{"qcow2", "raw"} {
		spec := hypervisor.VolumeSpec{Name: volumeName("odd." + format), Format: format, Bytes: size}
		if made := s.createVolume(t, s.a, s.LocalPool, spec); made.Bytes != size {
			t.Errorf("a %s volume of %d bytes has %d", format, spec.Bytes, made.Bytes)
		}
	}
}

func (s *suite) checkResize(t *testing.T) {
	ctx := t.Context()
	name := volumeName("grow.qcow2")
	s.createVolume(t, s.a, s.LocalPool, hypervisor.VolumeSpec{Name: name, Format: "qcow2", Bytes: 2 * mib})
	must(t, s.a.ResizeVolume(ctx, s.LocalPool, name, 4*mib))
	got, err := s.a.GetVolume(ctx, s.LocalPool, name)
	must(t, err)
	if got.Bytes != 4*mib {
		t.Errorf("size after growing: %d", got.Bytes)
	}
	wantErr(t, "shrink", s.a.ResizeVolume(ctx, s.LocalPool, name, mib), hypervisor.ErrRefused)
	wantErr(t, "resize what isn't there", s.a.ResizeVolume(ctx, s.LocalPool, volumeName("x"), mib),
		hypervisor.ErrNotFound)
}

func testTransfers(t *testing.T, s *suite) {
	t.Run("RoundTrip", s.checkRoundTrip)
	t.Run("Compared", s.checkCompared)
	t.Run("ComparedBroken", s.checkBrokenCompared)
	t.Run("Broken", s.checkBrokenTransfers)
	t.Run("Note", s.checkTinyFile)
}

// checkTinyFile checks that a tiny file written by one host, such as a label, is listed and read with its exact length
// by another host that shares the pool.
func (s *suite) checkTinyFile(t *testing.T) {
	ctx := t.Context()
	text := []byte("of instance.db, and 63 bytes long, which no block size divides\n")
	name := volumeName("note.label")
	s.createVolume(t, s.a, s.SharedPool, hypervisor.VolumeSpec{Name: name, Format: "raw", Bytes: int64(len(text))})
	for range 2 { // once more, as after a crash
		must(t, s.a.UploadVolume(ctx, s.SharedPool, name, bytes.NewReader(text), int64(len(text)), nil))
	}
	listed, err := s.b.ListVolumes(ctx, s.SharedPool)
	must(t, err)
	if !slices.ContainsFunc(listed, func(v hypervisor.Volume) bool {
		return v.Name == name && v.FileBytes == int64(len(text))
	}) {
		t.Errorf("the other host lists %+v", listed)
	}
	var back bytes.Buffer
	must(t, s.b.DownloadVolume(ctx, s.SharedPool, name, &back, nil))
	if !bytes.Equal(back.Bytes(), text) {
		t.Errorf("the other host reads %q", back.Bytes())
	}
}

// randomBytes returns pseudo-random bytes, so that sparse files or block boundaries can't hide a mistake.
func randomBytes(size int) []byte {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // It never fails.
	return data
}

func (s *suite) checkRoundTrip(t *testing.T) {
	ctx := t.Context()
	data := randomBytes(9*mib + 12345)
	name := volumeName("data.raw")
	s.createVolume(t, s.a, s.LocalPool, hypervisor.VolumeSpec{Name: name, Format: "raw", Bytes: int64(len(data))})
	var reported int64
	must(t, s.a.UploadVolume(ctx, s.LocalPool, name, bytes.NewReader(data), int64(len(data)), func(done int64) {
		if done < reported {
			t.Errorf("progress goes back from %d to %d", reported, done)
		}
		reported = done
	}))
	if filled, err := s.a.GetVolume(ctx, s.LocalPool, name); err != nil || filled.FileBytes != int64(len(data)) {
		t.Errorf("the file has %d bytes, want %d (%v)", filled.FileBytes, len(data), err)
	}
	if reported != int64(len(data)) {
		t.Errorf("progress ended at %d of %d", reported, len(data))
	}
	var back bytes.Buffer
	must(t, s.a.DownloadVolume(ctx, s.LocalPool, name, &back, nil))
	if !bytes.Equal(back.Bytes(), data) {
		t.Errorf("%d bytes came back, not the %d that went", back.Len(), len(data))
	}
	grown := volumeName("grown.raw")
	s.createVolume(t, s.a, s.LocalPool, hypervisor.VolumeSpec{Name: grown, Format: "raw", Bytes: 1})
	must(t, s.a.UploadVolume(ctx, s.LocalPool, grown, bytes.NewReader(data[:mib+1]), hypervisor.UntilEOF, nil))
	back.Reset()
	if must(t, s.a.DownloadVolume(ctx, s.LocalPool, grown, &back, nil)); !bytes.Equal(back.Bytes(), data[:mib+1]) {
		t.Errorf("%d bytes came back of an upload without a length", back.Len())
	}
	missing := volumeName("missing.raw")
	wantErr(t, "upload to nothing", s.a.UploadVolume(ctx, s.LocalPool, missing, bytes.NewReader(data), 1, nil),
		hypervisor.ErrNotFound)
	wantErr(t, "download nothing", s.a.DownloadVolume(ctx, s.LocalPool, missing, io.Discard, nil),
		hypervisor.ErrNotFound)
}

var errLocalEnd = errors.New("our own end failed")

type failingWriter struct{ left int }

func (w *failingWriter) Write(p []byte) (int, error) {
	w.left -= len(p)
	if w.left < 0 {
		return 0, errLocalEnd
	}
	return len(p), nil
}

// checkBrokenTransfers checks that a failure of the local reader or writer is returned to the caller, and that the host
// stays usable.
func (s *suite) checkBrokenTransfers(t *testing.T) {
	ctx := t.Context()
	data := randomBytes(8 * mib)
	size := int64(len(data))
	name := volumeName("broken.raw")
	s.createVolume(t, s.a, s.LocalPool, hypervisor.VolumeSpec{Name: name, Format: "raw", Bytes: size})
	short := s.a.UploadVolume(ctx, s.LocalPool, name, bytes.NewReader(data[:mib]), size, nil)
	wantErr(t, "upload of a source that is too short", short, io.ErrUnexpectedEOF)
	failing := io.MultiReader(bytes.NewReader(data[:mib]), &failingReader{})
	wantErr(t, "upload of a failing source", s.a.UploadVolume(ctx, s.LocalPool, name, failing, size, nil), errLocalEnd)
	must(t, s.a.UploadVolume(ctx, s.LocalPool, name, bytes.NewReader(data), size, nil))
	wantErr(t, "download to a failing target",
		s.a.DownloadVolume(ctx, s.LocalPool, name, &failingWriter{left: mib}, nil),
		errLocalEnd)

	ended, cancel := context.WithCancel(ctx)
	err := s.a.UploadVolume(ended, s.LocalPool, name, bytes.NewReader(data), size, func(int64) { cancel() })
	if err == nil {
		t.Error("an upload whose context ends half-way is a success")
	}
	_, err = s.a.GetVolume(ctx, s.LocalPool, name)
	must(t, err)
}

type failingReader struct{}

func (*failingReader) Read([]byte) (int, error) { return 0, errLocalEnd }

// testInactivePool checks that an inactive pool is started on demand, unless it could be the mount point of missing
// storage.
func testInactivePool(t *testing.T, s *suite) {
	if s.StopPool == nil {
		t.Skip("nobody can stop a pool")
	}
	ctx := t.Context()
	pool := s.LocalPool
	pool.Path += "-idle"
	v := s.createVolume(t, s.a, pool,
		hypervisor.VolumeSpec{Name: volumeName("data.qcow2"), Format: "qcow2", Bytes: mib})
	s.StopPool(t, pool.Path)
	_, err := s.a.GetVolume(ctx, pool, v.Name)
	must(t, err) // the pool starts because it has files
	must(t, s.a.DeleteVolume(ctx, pool, v.Name))
	s.StopPool(t, pool.Path)
	_, err = s.a.EnsurePool(ctx, pool)
	wantErr(t, "start a pool whose folder is empty", err, hypervisor.ErrState)
	s.a.VouchPool(pool)
	info, err := s.a.EnsurePool(ctx, pool)
	must(t, err)
	if info.Idle != nil || info.Capacity == 0 {
		t.Errorf("once started it is %+v", info)
	}
}

func (s *suite) checkSelection(t *testing.T) {
	spec := hypervisor.VolumeSpec{Name: volumeName("selected.qcow2"), Format: "qcow2", Bytes: mib, Unique: true}
	made := s.createVolume(t, s.a, s.LocalPool, spec)
	for _, selected := range []bool{true, false} {
		listed, err := s.a.SelectVolumes(t.Context(), s.LocalPool, func(string) bool { return selected })
		must(t, err)
		if !slices.ContainsFunc(listed, func(v hypervisor.Volume) bool {
			return v.Name == made.Name && v.Path == made.Path && (v.Bytes == mib) == selected
		}) {
			t.Errorf("selected %t: %s is wrong in %+v", selected, made.Name, listed)
		}
	}
}

// checkReplaced has one host replace a file that the other has read often enough to remember.
func (s *suite) checkReplaced(t *testing.T) {
	ctx := t.Context()
	spec := hypervisor.VolumeSpec{Name: volumeName("replaced"), Format: "raw", Bytes: mib, Unique: true}
	_, err := s.b.EnsurePool(ctx, s.SharedPool)
	must(t, err)
	for _, spec.Format = range []string{"raw", "qcow2", "raw"} {
		spec.Bytes += mib
		s.createVolume(t, s.a, s.SharedPool, spec)
		for range 3 {
			got, err := s.b.GetVolume(ctx, s.SharedPool, spec.Name)
			if must(t, err); got.Format != spec.Format || got.Bytes != spec.Bytes {
				t.Errorf("got %+v, want %+v", got, spec)
			}
		}
		must(t, s.a.DeleteVolume(ctx, s.SharedPool, spec.Name))
	}
	infos, err := s.b.StatFiles(ctx, []string{path.Join(s.SharedPool.Path, spec.Name)})
	if must(t, err); len(infos) > 0 {
		t.Errorf("a deleted file is described: %v", infos)
	}
	_, err = s.b.GetVolume(hypervisor.WithMaxAge(ctx, time.Hour), s.SharedPool, spec.Name)
	wantErr(t, "read a deleted file", err, hypervisor.ErrNotFound)

	spec.Format = "qcow2"
	s.createVolume(t, s.a, s.SharedPool, spec)
	_, err = s.b.CreateVolume(ctx, s.SharedPool, spec)
	wantErr(t, "create a file that another host has made since the last scan", err, hypervisor.ErrExists)
}
