package daemon

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/spec"
)

func TestImagesOfAnUpload(t *testing.T) {
	sum := strings.Repeat("a", 64)
	var requests atomic.Int32
	mirror := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		fmt.Fprintf(w, "%s *os.qcow2\n", sum)
	}))
	defer mirror.Close()
	dir, source, list := t.TempDir(), mirror.URL+"/os.qcow2", mirror.URL+"/SHA256SUMS"
	s := &server{conf: &config.Config{DataDir: dir, Mode: state.Real}, log: slog.New(slog.DiscardHandler)}
	approved := []spec.Image{
		{Location: dir + "/fleet/os.img", Written: "os.img"}, {Location: dir + "/abs.img"},
		{Location: source, Written: source + "#" + list, Checksum: "sha256:" + sum},
	}
	for name, c := range map[string]struct {
		image    spec.Image
		mayFetch bool
		want     string // in the image or its mistake
		requests int32
	}{
		"new file":          {spec.Image{Location: dir + "/secrets.key"}, true, "Image file in an upload", 0},
		"uploaded file":     {spec.Image{Location: "new.img", Written: "new.img"}, true, "Image file in an upload", 0},
		"like a snapshot":   {spec.Image{Location: spec.SnapshotLocation}, true, "Image file in an upload", 0},
		"approved relative": {spec.Image{Location: "os.img", Written: "os.img"}, false, dir + "/fleet/os.img", 0},
		"approved absolute": {spec.Image{Location: dir + "/abs.img"}, false, dir + "/abs.img", 0},
		"approved list":     {spec.Image{Location: source, Checksum: list}, false, "sha256:" + sum, 1},
		"viewer's list":     {spec.Image{Location: source, Checksum: list + "2"}, false, "viewer's upload", 0},
		"operator's list":   {spec.Image{Location: source, Checksum: list + "2"}, true, "sha256:" + sum, 1},
		"not in the list": {spec.Image{Location: source + "x", Checksum: list}, true,
			"a.np.hcl:3: error: Checksum not available", 1},
	} {
		requests.Store(0)
		c.image.Address, c.image.Source = "image.os", spec.Source{File: "a.np.hcl", Line: 3}
		plain := &spec.Spec{Images: []spec.Image{c.image}}
		mistakes := s.identifyUploaded(t.Context(), plain, approved, api.Upload{MayFetch: c.mayFetch})
		got := fmt.Sprint(mistakes)
		if len(mistakes) == 0 {
			got = plain.Images[0].Location + " " + plain.Images[0].Checksum
		}
		if !strings.Contains(got, c.want) || requests.Load() != c.requests {
			t.Errorf("%s: %s after %d requests, want %q", name, got, requests.Load(), c.want)
		}
	}
}
