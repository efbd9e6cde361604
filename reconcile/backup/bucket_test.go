package backup

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// service is the least of S3 that small files need.
type service struct {
	sync.Mutex
	objects map[string][]byte

	ignoresChecksums, ignoresThoseOfParts, dropsLastByte bool
	listings, listed, downloadedDisks                    int
}

func (s *service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.Lock()
	defer s.Unlock()
	key, query := strings.TrimPrefix(r.URL.Path, "/test/"), r.URL.Query()
	body, _ := io.ReadAll(r.Body)
	sum, isPart := md5.Sum(body), query.Has("uploadId")
	isWrong := r.Header.Get("Content-Md5") != base64.StdEncoding.EncodeToString(sum[:])
	switch {
	case query.Has("list-type"):
		s.list(w, query.Get("prefix"))
	case query.Has("uploads"):
		fmt.Fprint(w, "<Result><UploadId>1</UploadId></Result>")
	case r.Method == http.MethodPut && isWrong && !s.ignoresChecksums && !(isPart && s.ignoresThoseOfParts):
		http.Error(w, "<Error><Code>BadDigest</Code></Error>", http.StatusBadRequest)
	case r.Method == http.MethodPut && s.dropsLastByte:
		s.objects[key] = body[:len(body)-1]
	case r.Method == http.MethodPut && !isPart:
		s.objects[key] = body
	case r.Method == http.MethodDelete:
		delete(s.objects, key)
		w.WriteHeader(http.StatusNoContent)
	case r.Method == http.MethodGet:
		s.downloadedDisks += strings.Count(key, ".qcow2")
		http.ServeContent(w, r, "", time.Now(), bytes.NewReader(s.objects[key]))
	}
}

func (s *service) list(w io.Writer, prefix string) {
	s.listings++
	fmt.Fprint(w, "<ListBucketResult>")
	for _, key := range slices.Sorted(maps.Keys(s.objects)) {
		if strings.HasPrefix(key, prefix) {
			s.listed++
			fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size></Contents>", key, len(s.objects[key]))
		}
	}
	fmt.Fprint(w, "</ListBucketResult>")
}

// start serves an empty bucket, and returns its store and what doctor says of it.
func (s *service) start(t *testing.T, trustsChecksums bool) (_ Store, probe func() (string, error)) {
	s.objects = map[string][]byte{}
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	at := spec.Bucket{Endpoint: server.URL, Bucket: "test", TrustChecksums: trustsChecksums}
	access := Access{
		Spec: &spec.Spec{Buckets: []spec.Bucket{at}}, Unseal: func(spec.Secret) (string, error) { return "key", nil },
	}
	store, err := access.OpenBucket(at.URL())
	if err != nil {
		t.Fatal(err)
	}
	return store, func() (string, error) { return access.ProbeBucket(t.Context(), at.URL()) }
}

func TestChecksumsStandInOnlyIfTheyAreVerified(t *testing.T) {
	dir, b, file, _ := saved(t, 0)
	for name, c := range map[string]struct {
		service   *service
		trusts    bool
		downloads int
		waste     string
	}{
		"by default":       {&service{}, false, 2, ""},
		"trusted":          {&service{}, true, 0, ""},
		"ignored":          {&service{ignoresChecksums: true}, true, 2, IgnoredChecksums},
		"ignored in parts": {&service{ignoresThoseOfParts: true}, true, 2, IgnoredChecksums},
	} {
		store, probe := c.service.start(t, c.trusts)
		waste, err := probe()
		err = errors.Join(err, Copier{From: folderStore(dir), To: store}.Copy(t.Context(), b),
			saveDisk(t.Context(), store, &state.Backup{ID: "other", Disks: []state.BackupDisk{{Bytes: 1 << 30}}},
				func(w io.Writer) error { _, err := w.Write(file); return err }))
		if err != nil || c.service.downloadedDisks != c.downloads || waste != c.waste || len(c.service.objects) != 3 {
			t.Errorf("%s: %d downloads, %d objects, %q, %v", name, c.service.downloadedDisks, len(c.service.objects),
				waste, err)
		}
		if err := Verify(t.Context(), store, b); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestTrustedBucketGetsNoDamagedCopy(t *testing.T) {
	dir, b, _, _ := saved(t, 0)
	store, _ := (&service{dropsLastByte: true}).start(t, true)
	err := Copier{From: folderStore(dir), To: store}.Copy(t.Context(), b)
	if !strings.Contains(fmt.Sprint(err), "bytes of "+FileOf(b.PartsOf(0)[0])) {
		t.Errorf("a short object: %v", err)
	}
	path := filepath.Join(dir, FileOf(b.PartsOf(0)[0]))
	data, _ := os.ReadFile(path)
	data[len(data)/2] ^= 1
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	s := &service{}
	store, _ = s.start(t, true)
	if err := (Copier{From: folderStore(dir), To: store}).Copy(t.Context(), b); !errors.Is(err, ErrDamaged) || len(s.objects) > 0 {
		t.Errorf("a decayed original leaves %d objects: %v", len(s.objects), err)
	}
}

func TestBucketIsAskedOnlyForOneGuest(t *testing.T) {
	s := &service{}
	store, _ := s.start(t, false)
	night := func(guest string, n int, token string) string {
		name := manifestFile(state.BackupID(guest, time.Date(2026, 12, 20+n, 1, 0, 0, 0, time.UTC), token))
		s.objects[name] = []byte("x")
		return name
	}
	var names []string
	for n := range 20 {
		names = append(names, night("web", n, "abcdefghij"))
		night("web-20", n, "abcdefghij")
	}
	if files, err := store.Stat(t.Context(), names); len(files) != 20 || s.listings != 2 || s.listed != 20 {
		t.Errorf("%d listings of %d objects find %d files: %v", s.listings, s.listed, len(files), err)
	}
	for n := range 2 * maxOtherObjects {
		night("web", 1, fmt.Sprintf("%010d", n))
	}
	s.listings = 0
	if files, err := store.Stat(t.Context(), names[:3]); len(files) != 3 || s.listings != 1+3 {
		t.Errorf("among namesakes, %d listings find %d files: %v", s.listings, len(files), err)
	}
}
