package images

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
)

// TestIdentifyImages identifies images from their files or from checksum lists, with as little I/O as possible.
func TestIdentifyImages(t *testing.T) {
	content := make([]byte, 4096)
	copy(content, "QFI\xfb\x00\x00\x00\x02")
	sum := fmt.Sprintf("%x", sha256.Sum256(content))
	fetched := 0
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/SHA256SUMS":
			fmt.Fprintf(w, "%s *os.qcow2\n", sum)
		default:
			fetched++
			_, _ = w.Write(content)
		}
	}))
	defer srv.Close()
	dir := t.TempDir()
	file := filepath.Join(dir, "os.img")
	if err := os.WriteFile(file, content, 0o600); err != nil {
		t.Fatal(err)
	}
	store, err := disk.NewStore(filepath.Join(dir, "store"), disk.StoreOptions{})
	if err != nil {
		t.Fatal(err)
	}
	f := &Identifier{Store: store}
	list := srv.URL + "/SHA256SUMS"
	for name, c := range map[string]struct {
		image            spec.Image
		mode             state.Mode
		checksum, digest string
		wrong            string
	}{
		"file":              {spec.Image{Location: file}, state.Real, "", "sha256:" + sum, ""},
		"file that is gone": {spec.Image{Location: file + "x"}, state.Real, "", "", ""},
		"with its checksum": {spec.Image{Location: file, Checksum: "sha256:" + strings.Repeat("0", 64)}, state.Real,
			"sha256:" + strings.Repeat("0", 64), "", ""},
		"URL": {spec.Image{Location: srv.URL + "/os.qcow2"}, state.Real, "", "", ""},
		"published": {spec.Image{Location: srv.URL + "/os.qcow2", Checksum: list}, state.Real,
			"sha256:" + sum, "", ""},
		"not in the list": {spec.Image{Location: srv.URL + "/new.qcow2", Checksum: list}, state.Real,
			"", "", "it has no SHA-256 or SHA-512 checksum of new.qcow2"},
		"simulated": {spec.Image{Location: "https://images.example.org/os.qcow2",
			Checksum: "https://images.example.org/SHA256SUMS"}, state.Sim, "", "", ""},
	} {
		c.image.Address = "image.i"
		s := &spec.Spec{Images: []spec.Image{c.image}}
		wrong := fmt.Sprint(f.IdentifyEach(t.Context(), s, c.mode)["image.i"])
		if got := s.Images[0]; got.Checksum != c.checksum || got.Digest != c.digest ||
			c.wrong == "" && wrong != "<nil>" || !strings.Contains(wrong, c.wrong) {
			t.Errorf("%s: checksum %q, digest %q, %s", name, got.Checksum, got.Digest, wrong)
		}
	}
	if fetched > 0 {
		t.Errorf("%d images were fetched to look at them", fetched)
	}

	// Only the images that the plan must identify are fetched.
	s := &spec.Spec{
		Images: []spec.Image{
			{Address: "image.a", Location: srv.URL + "/a.raw", Format: "raw"},
			{Address: "image.b", Location: srv.URL + "/b.raw", Format: "raw"},
		},
	}
	raw := content
	copy(raw, make([]byte, 8))
	sum = fmt.Sprintf("%x", sha256.Sum256(raw))
	plan := &wire.Plan{Errors: []wire.Message{{Code: plan.CodeImageUnknown, Address: "image.b"}}}
	if !f.FetchUnknown(t.Context(), s, s.Images, plan) || s.Images[0].Digest != "" ||
		s.Images[1].Digest != "sha256:"+sum || fetched != 1 {
		t.Errorf("after %d downloads: %+v", fetched, s.Images)
	}
}
