package disk

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

// tenantStore is the store of a server that allows loopback.
type tenantStore struct {
	*Tenants
	t      *testing.T
	store  *Store
	images *Images
	limits Allowance
	wanted []spec.Image
	asOf   time.Time
}

func newTenantStore(t *testing.T) *tenantStore {
	s := &tenantStore{t: t, store: newStore(t), limits: Allowance{Unlimited, Unlimited, Unlimited}}
	s.Tenants = &Tenants{
		Dir: s.store.dir, Reserve: 2 << 30,
		Sources: &Sources{
			Rules: sourceRules(t, "127.0.0.1"), Fleet: func() []string { return nil }, proxy: http.ProxyURL(nil),
		},
		Allowance: func(spec.Address) Allowance { return s.limits },
		Wanted:    func() ([]spec.Image, time.Time) { return s.wanted, s.asOf },
	}
	s.store.opts.Tenants, s.store.opts.MaxBytes = s.Tenants, DefaultMaxBytes
	s.store.freeSpace = func(string) (int64, error) { return 1 << 40, nil }
	s.images = &Images{Source: s.store, Cache: NewCache(CacheOptions{})}
	return s
}

func (s *tenantStore) image(tenant, source string) spec.Image {
	return spec.Image{Address: spec.Address("image.os").In(tenant), Location: source, Format: "qcow2"}
}

func (s *tenantStore) prepare(image spec.Image) error {
	_, err := s.images.Prepare(s.t.Context(), image, nil)
	return err
}

func (s *tenantStore) wantRefusal(image spec.Image, text string) {
	s.t.Helper()
	if err := s.prepare(image); !errors.Is(err, ErrImage) || !strings.Contains(err.Error(), text) {
		s.t.Errorf("%v, want %q", err, text)
	}
}

func TestDownloadsCountAgainstTheirStack(t *testing.T) {
	for text, limits := range map[string]Allowance{
		"upload_quota": {500_000, Unlimited, Unlimited}, "disk quota": {Unlimited, 500_000, Unlimited},
	} {
		for _, chunked := range []bool{false, true} {
			s, srv := newTenantStore(t), serve(t, testImage())
			s.limits, srv.chunked = limits, chunked
			first, second := s.image("red", srv.URL+"/1"), s.image("red", srv.URL+"/2")
			second.Checksum = sha256Of(testImage())
			wantKind(t, "the first", s.prepare(first), nil)
			s.wantRefusal(second, text)
			wantKind(t, "another stack", s.prepare(s.image("blue", srv.URL)), nil)
			if s.Sweep(); s.Used("red")/50_000 != 6 { // The record is older than the files.
				t.Errorf("red has %d bytes, want those of one image", s.Used("red"))
			}
			s.wanted, s.asOf = []spec.Image{second}, time.Now().Add(time.Hour)
			wantKind(t, "in place of the first", s.prepare(second), nil)
			if s.Sweep(); s.Used("blue") != 0 || s.Used("red") < 300_000 {
				t.Errorf("blue has %d bytes, red %d", s.Used("blue"), s.Used("red"))
			}
		}
	}
}

func TestDownloadsLeaveTheReserve(t *testing.T) {
	s, srv := newTenantStore(t), serve(t, testImage())
	srv.chunked = true
	s.store.freeSpace = func(string) (int64, error) {
		used, _ := measure(s.Dir)
		return s.Reserve + 100_000 - used, nil
	}
	s.Reserve = 100_000
	for _, tenant := range []string{"red", ""} {
		image := s.image(tenant, srv.URL)
		image.Checksum = sha256Of(testImage())
		s.wantRefusal(image, "must stay free")
	}
	if _, left := measure(s.Dir); left > 0 {
		t.Errorf("%d bytes stay", left)
	}
}

func TestUnpackingStopsAtWhatCouldBeUsed(t *testing.T) {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, _ = w.Write(bytes.Repeat([]byte("x"), 16*mib))
	_ = w.Flush() // Whoever reads to the end finds that it is cut off.
	srv := serve(t, packed.Bytes())
	for text, limits := range map[string]Allowance{
		"upload_quota": {mib, Unlimited, Unlimited}, "disk quota": {Unlimited, mib, Unlimited},
		"needs a root disk": {Unlimited, Unlimited, mib},
	} {
		s := newTenantStore(t)
		image := s.image("red", srv.URL)
		s.limits, image.Compression = limits, "gz"
		s.wantRefusal(image, text)
		if left := entriesLike(s.Dir, "*/*/"+convertedPrefix+"*"); len(left) > 0 {
			t.Errorf("%v stay", left)
		}
	}
}

func TestADigestOpensNoOtherStacksDownload(t *testing.T) {
	s, private, other := newTenantStore(t), serve(t, testImage()), serve(t, emptyQcow2(mib))
	for _, tenant := range []string{"", "blue"} {
		wantKind(t, tenant, s.prepare(s.image(tenant, private.URL)), nil)
	}
	image := s.image("red", other.URL)
	image.Checksum = sha256Of(testImage())
	wantKind(t, "by its digest", s.prepare(image), ErrChecksum)
	private.status = http.StatusUnauthorized
	s.wantRefusal(s.image("red", private.URL), "401")
}

func TestPinOfAnEarlierVersionStays(t *testing.T) {
	s, srv := newTenantStore(t), serve(t, testImage())
	s.store.opts.Tenants = nil
	wantKind(t, "before", s.prepare(s.image("red", srv.URL)), nil)
	s.store.opts.Tenants, srv.status = s.Tenants, http.StatusNotFound
	wantKind(t, "after", s.prepare(s.image("red", srv.URL)), nil)
}

func TestPoolsKeepDigestsAndStacksApart(t *testing.T) {
	withSimHosts(t, func(t *testing.T, _ *sim.World, a, _ hypervisor.Host, uploads *int) {
		for range 2 {
			for _, address := range []spec.Address{"image.os", "red/image.os", "blue/image.os"} {
				for _, last := range []string{"1", "2"} {
					image := debian
					image.Address, image.Checksum = address, "sha256:"+strings.Repeat("1", 63)+last
					got, err := simulated().EnsureImage(t.Context(), a, local, image, nil)
					if err != nil || got.Digest != image.Checksum {
						t.Errorf("%+v, %v", got, err)
					}
				}
			}
		}
		if *uploads != 6 {
			t.Errorf("%d uploads", *uploads)
		}
	})
}

func TestCopiesInAPoolCountAgainstTheirStack(t *testing.T) {
	withSimHosts(t, func(t *testing.T, _ *sim.World, a, b hypervisor.Host, _ *int) {
		images := simulated()
		bring := func(h hypervisor.Host, of spec.Address) error {
			file := fetchSimulated(t)
			file.Of, file.Digest, file.poolQuota = of, sha256Of([]byte(of)), new(file.Size*3/2)
			_, err := images.EnsureFile(t.Context(), h, local, file, nil)
			return err
		}
		first := make(chan error)
		go func() { first <- bring(a, "red/image.a") }()
		synctest.Wait()
		wantKind(t, "the second", bring(a, "red/image.b"), ErrTooLarge)
		wantKind(t, "the first", <-first, nil)
		wantKind(t, "another stack", bring(a, "blue/image.b"), nil)
		wantKind(t, "another pool", bring(b, "red/image.b"), nil)
		for n := range maxTenantFiles {
			s := newSlot(b, local, spec.CacheKey("blue/image.a", sha256Of(nil)), "raw", n)
			wantKind(t, "marker", s.createMarker(t.Context(), markerRetired), nil)
		}
		wantKind(t, "after many others", bring(b, "blue/image.b"), ErrTooLarge)
	})
}

// TestShortNameIsVerified: a file of an earlier version stands in for a lost source only if it has the whole digest.
func TestShortNameIsVerified(t *testing.T) {
	withSimHosts(t, func(t *testing.T, _ *sim.World, a, _ hypervisor.Host, _ *int) {
		content, images := bytes.Repeat([]byte("x"), sector), newTenantStore(t).images
		digest := sha256Of(content)
		open := func(context.Context) (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(content)), nil }
		old := NewStreamedFile("raw", sector, sector, ShortKey(digest), open, nil)
		_, err := images.EnsureFile(t.Context(), a, local, old, nil)
		wantKind(t, "the old file", err, nil)
		for _, c := range []struct {
			address spec.Address
			digest  string
			want    error
		}{
			{"image.a", digest, nil}, {"red/image.a", digest, ErrImage},
			{"image.a", ShortKey(digest) + strings.Repeat("1", 52), ErrImage},
		} {
			image := spec.Image{Address: c.address, Location: t.TempDir() + "/gone", Format: "raw", Checksum: c.digest}
			_, err := images.EnsureImage(t.Context(), a, local, image, nil)
			wantKind(t, fmt.Sprint(c), err, c.want)
		}
	})
}

func TestMakeRoomOnAFullDisk(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"a.image", "a.partial", "stack-red/1/b.image", "c.work/unpacked"} {
		wantKind(t, name, writeAtomically(filepath.Join(dir, name), []byte("x")), nil)
	}
	MakeRoom(dir, func(string) (int64, error) {
		_, used := measure(dir)
		return startRoom + 1 - used, nil
	})
	if left := append(entriesLike(dir, "*.*"), entriesLike(dir, "*/*/*")...); len(left) != 1 ||
		filepath.Base(left[0]) != "a.image" {
		t.Errorf("%v stay", left)
	}
}

func TestDownloadOfAnEarlierVersionStays(t *testing.T) {
	s, srv := newTenantStore(t), serve(t, testImage())
	red, blue := s.image("red", srv.URL), s.image("blue", srv.URL)
	red.Checksum, blue.Checksum = sha256Of(testImage()), sha256Of(testImage())
	s.store.opts.Tenants = nil
	wantKind(t, "before", s.prepare(red), nil)
	s.store.opts.Tenants, srv.status, s.Started = s.Tenants, http.StatusNotFound, time.Now().Add(time.Minute)
	s.Sweep() // The record has yet to be replayed.
	s.wanted, s.asOf = []spec.Image{red}, s.Started.Add(time.Second)
	s.Sweep()
	s.wanted = append(s.wanted, blue)
	s.Sweep()
	wantKind(t, "after", s.prepare(red), nil)
	s.wantRefusal(blue, "404")
}
