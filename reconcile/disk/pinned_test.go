package disk

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// TestFirstDownloadCounts: a URL without a checksum is pinned to the content first fetched from it.
func TestFirstDownloadCounts(t *testing.T) {
	first, later := testImage(), append(testImage(), make([]byte, 512)...)
	srv := serve(t, first)
	srv.cutAfter = 0
	s := newStore(t)
	image := spec.Image{Location: srv.URL, Format: "qcow2"}
	if got := s.KnownDigest(image); got != "" {
		t.Fatalf("known before it was fetched: %s", got)
	}
	got, err := s.Fetch(t.Context(), image, nil)
	if err != nil || got.Digest != sha256Of(first) {
		t.Fatalf("%+v, %v", got, err)
	}
	srv.content = later
	if again, err := s.Fetch(t.Context(), image, nil); err != nil || again.Digest != got.Digest || srv.requests() != 1 {
		t.Errorf("the second time: %+v, %v, after %d requests", again, err, srv.requests())
	}
	if known := s.KnownDigest(image); known != got.Digest {
		t.Errorf("it is known as %q", known)
	}

	// Another controller knows the digest from the record, and has no copy.
	other := newStore(t)
	image.Digest = got.Digest
	_, err = other.Fetch(t.Context(), image, nil)
	if !errors.Is(err, ErrChecksum) || !strings.Contains(err.Error(), "an image block of its own") {
		t.Errorf("other content was taken, or not explained: %v", err)
	}
	srv.content = first
	if again, err := other.Fetch(t.Context(), image, nil); err != nil || again.Digest != got.Digest {
		t.Errorf("the same content: %+v, %v", again, err)
	}
}

func TestRefusedDownloadIsNotPinned(t *testing.T) {
	srv, s := serve(t, []byte("<html>Please log in</html>")), newStore(t)
	srv.cutAfter = 0
	image := spec.Image{Location: srv.URL, Format: "qcow2"}
	_, err := s.Fetch(t.Context(), image, nil)
	if files, _ := os.ReadDir(s.dir); !errors.Is(err, ErrFormat) || len(files) > 0 {
		t.Errorf("%v, and the store has %v", err, files)
	}
	srv.content = testImage()
	if got, err := s.Fetch(t.Context(), image, nil); err != nil || got.Digest != sha256Of(testImage()) {
		t.Errorf("once the mirror has the image: %+v, %v", got, err)
	}
}

// TestUnnamedDownloadIsNeverPiecedTogether: without a checksum, a resumed download could mix two files undetected.
func TestUnnamedDownloadIsNeverPiecedTogether(t *testing.T) {
	srv := serve(t, testImage())
	srv.status, srv.failures = 503, 2
	s := newStore(t)
	if got, err := s.Fetch(t.Context(), spec.Image{Location: srv.URL, Format: "qcow2"}, nil); err != nil ||
		got.Digest != sha256Of(testImage()) {
		t.Fatalf("%+v, %v", got, err)
	}
	for _, r := range srv.ranges {
		if r != "" {
			t.Errorf("it asked for the range %s", r)
		}
	}
}

// TestDigestOfAMovedFile checks that a file isn't hashed again after its directory is renamed.
func TestDigestOfAMovedFile(t *testing.T) {
	s, dir := newStore(t), t.TempDir()
	old, fresh := dir+"/a", dir+"/b"
	if err := os.WriteFile(old, testImage(), 0o600); err != nil {
		t.Fatal(err)
	}
	read := 0
	count := func(int64, int64) { read++ }
	one, err := s.Digest(t.Context(), spec.Image{Location: old}, count)
	if err != nil || one != sha256Of(testImage()) || read == 0 {
		t.Fatalf("%s, %v after %d reads", one, err, read)
	}
	if err := os.Rename(old, fresh); err != nil {
		t.Fatal(err)
	}
	read = 0
	if two, err := s.Digest(t.Context(), spec.Image{Location: fresh}, count); err != nil || two != one || read != 0 {
		t.Errorf("%s, %v after %d reads", two, err, read)
	}
	if err := os.Chtimes(fresh, time.Time{}, time.Now().Add(time.Hour)); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Digest(t.Context(), spec.Image{Location: fresh}, count); err != nil || read == 0 {
		t.Errorf("a file that was written isn't read again: %v", err)
	}
	if _, err := s.Digest(t.Context(), spec.Image{Location: fresh, Checksum: sha512Of([]byte("other"))},
		nil); !errors.Is(err, ErrChecksum) {
		t.Errorf("with the checksum of something else: %v", err)
	}
}

func TestPublishedChecksums(t *testing.T) {
	a, b := strings.Repeat("a1", 32), strings.Repeat("b2", 32)
	long := strings.Repeat("c3", 64)
	const name = "disk-13.qcow2"
	for what, c := range map[string]struct{ list, want string }{
		"Debian":            {b + "  other.qcow2\n" + a + "  " + name + "\n", "sha256:" + a},
		"Debian's SHA512":   {long + "  " + name + "\n", "sha512:" + long},
		"Ubuntu":            {a + " *" + name + "\n" + b + " *other.qcow2\n", "sha256:" + a},
		"in capitals":       {strings.ToUpper(a) + "  " + name + "\n", "sha256:" + a},
		"with a folder":     {a + "  ./images/" + name + "\n", "sha256:" + a},
		"Windows line ends": {b + "  other.qcow2\r\n" + a + "  " + name + "\r\n", "sha256:" + a},
		"Fedora": {"-----BEGIN PGP SIGNED MESSAGE-----\nHash: SHA256\n\n# " + name +
			": 42 bytes\nSHA256 (" + name + ") = " + a +
			"\n-----BEGIN PGP SIGNATURE-----\n\niQIzBAEB\n=abcd\n-----END PGP SIGNATURE-----\n", "sha256:" + a},
		"the strongest": {"SHA256 (" + name + ") = " + a + "\nSHA512 (" + name + ") = " + long + "\nMD5 (" + name +
			") = 00\n", "sha512:" + long},
		"alone":              {a + "\n", "sha256:" + a},
		"of something else":  {a + "  x" + name + "\n", ""},
		"two of one name":    {a + "  " + name + "\n" + b + "  " + name + "\n", ""},
		"wrong algorithm":    {"SHA512 (" + name + ") = " + a + "\n", ""},
		"several, but alone": {a + "\n" + b + "\n", ""},
		"a web page":         {"<html>Not here</html>", ""},
		"nothing":            {"", ""},
	} {
		srv := serve(t, []byte(c.list))
		got, err := newStore(t).PublishedChecksum(t.Context(), srv.URL+"/SUMS",
			"https://images.example.org/13/"+name+"?mirror=1")
		if got != c.want || (err == nil) != (c.want != "") {
			t.Errorf("%s: %q, %v, want %q", what, got, err, c.want)
		}
	}
}

// TestPublishedListIsAway: the last fetched checksum list is used while its server is merely unreachable.
func TestPublishedListIsAway(t *testing.T) {
	srv, s := serve(t, []byte(strings.Repeat("a1", 32)+"  i.qcow2\n")), newStore(t)
	first, err := s.PublishedChecksum(t.Context(), srv.URL, "/i.qcow2")
	if err != nil {
		t.Fatal(err)
	}
	srv.status = 503
	if again, err := s.PublishedChecksum(t.Context(), srv.URL, "/i.qcow2"); err == nil || again != first {
		t.Errorf("%q, %v", again, err)
	}
	if other, err := s.PublishedChecksum(t.Context(), srv.URL, "/j.qcow2"); err == nil {
		t.Errorf("of an image that was never looked up: %q", other)
	}
	srv.status = 404
	if gone, err := s.PublishedChecksum(t.Context(), srv.URL, "/i.qcow2"); err == nil || gone != "" {
		t.Errorf("of a list that isn't there any more: %q", gone)
	}
}
