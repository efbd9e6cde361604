//go:build lab

package e2e

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// ofSparseImage has blanks for the image's arguments, and for the number of guests.
const ofSparseImage = `
image "raw" {
  %s
}

instance "db" {
  count = %d
  state = "stopped"
  vcpus = 1
  ram   = "128MiB"
  disk  = "5GiB"
  image = image.raw
  pool  = pool.local
}
`

// TestSparseImageMovesToAWebServer: the guests know it by a sparse digest, and are rebuilt only if the bytes differ.
func TestSparseImageMovesToAWebServer(t *testing.T) {
	tier.Of(t, tier.All)
	f, served := newCounterFleet(t, 1, ""), t.TempDir()
	f.runHere("sh", "-ec", `echo boot >$0/os.raw; truncate -s 4100M $0/os.raw; echo other >$0/other.raw
		truncate -s 1M $0/other.raw; ln $0/os.raw $0/mirror.raw`, served)
	var downloads atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet && r.Header.Get("Range") == "" {
			downloads.Add(1)
		}
		http.FileServer(http.Dir(served)).ServeHTTP(w, r)
	}))
	defer server.Close()
	declare := func(guests int, arguments string, values ...any) {
		f.write("instances.np.hcl", fmt.Sprintf(ofSparseImage, fmt.Sprintf(arguments, values...), guests))
	}
	rebuilds := func() bool { return strings.Contains(f.run("plan").ok().stdout, "its image changed") }
	declare(1, "source = %q", filepath.Join(served, "os.raw"))
	f.apply()

	if declare(1, "source = %q", server.URL+"/other.raw"); !rebuilds() {
		t.Error("other bytes rebuild nothing")
	}
	if declare(1, "source = %q", server.URL+"/os.raw"); rebuilds() {
		t.Fatal("the same bytes rebuild the guest")
	}
	f.apply()
	f.settled()
	declare(2, "source = %q", server.URL+"/os.raw")
	f.apply()
	f.settled()

	file, err := os.Open(filepath.Join(served, "os.raw"))
	f.must(err)
	defer file.Close()
	sum := sha256.New()
	_, err = io.Copy(sum, file)
	f.must(err)
	if declare(2, "source = %q\n  checksum = \"sha256:%x\"", server.URL+"/mirror.raw", sum.Sum(nil)); rebuilds() {
		t.Fatal("the same bytes with a checksum rebuild the guests")
	}
	f.apply()
	f.settled()
	if n := downloads.Load(); n != 2 {
		t.Errorf("two contents took %d downloads", n)
	}
}
