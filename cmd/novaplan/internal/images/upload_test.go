package images

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/spec"
)

func TestAnUploadFromOutsideTheFolderShowsItsPath(t *testing.T) {
	for written, want := range map[string]string{
		"disk.raw": "(disk.raw, ", "../disk.raw": "(/home/ann/disk.raw, ", "": "(/home/ann/disk.raw, ",
	} {
		image := spec.Image{Location: "/home/ann/disk.raw", Written: written, Digest: "sha256:0"}
		got := Uploads{files: []localFile{{image: image, size: 1}}}.Warnings()
		if len(got) != 1 || !strings.Contains(got[0].Summary, want) {
			t.Errorf("%q: %+v", written, got)
		}
	}
}

func TestTheSourcesOfVolumesShareAWarning(t *testing.T) {
	var u Uploads
	for _, a := range []spec.Address{"image.os", "volume.system", "image.iso", "volume.data"} {
		image := spec.Image{Address: a, Location: "/" + a.Label(), Digest: "sha256:" + a.Label()}
		u.files = append(u.files, localFile{image: image, size: 1 << 20})
	}
	got := u.Warnings()
	if len(got) != 3 || !strings.Contains(got[1].Summary, "the sources of 2 volumes to the servers (2 MiB)") ||
		strings.Join(got[1].Detail, "; ") != "volume.system: /system, 1 MiB; volume.data: /data, 1 MiB" {
		t.Errorf("%+v", got)
	}
}

func TestAnImageThatNobodyHasNamesItsGuest(t *testing.T) {
	s := &spec.Spec{Instances: []spec.Instance{
		{Address: "instance.a", Image: "image.a"}, {Address: "instance.b", Image: "image.b"},
	}}
	plan := &wire.Plan{Changes: []wire.Change{{Address: "instance.a"}, {Address: "instance.b"}}}
	got := lackingError(s, plan, "image.b").Error()
	if !strings.Contains(got, "instance.b needs it") || !strings.Contains(got, "novaplan apply") {
		t.Error(got)
	}
}

// The servers drop an upload after a day without its spec, and the second disk of a machine may take longer.
func TestEarlierUploadsOutlastALongOne(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("HOME", t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		pipe := client.NewPipe()
		u := Uploads{server: client.New(pipe.Dial)}
		for _, name := range []string{"system", "data"} {
			content := fmt.Appendf(nil, "%-512s", name)
			image := spec.Image{
				Address: spec.NewAddress("volume", name), Location: filepath.Join(t.TempDir(), name), Format: "raw",
				Digest: fmt.Sprintf("sha256:%x", sha256.Sum256(content)),
			}
			if err := os.WriteFile(image.Location, content, 0o600); err != nil {
				t.Fatal(err)
			}
			u.files = append(u.files, localFile{image: image, size: 512, needed: true})
		}
		begun := time.Now()
		var firstKept atomic.Int64 // when, since begun
		server := http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			answer := wire.UploadState{Received: 512, Stored: true}
			if strings.Contains(r.URL.Path, u.files[0].image.Digest) {
				answer.Kept = true
				firstKept.Store(int64(time.Since(begun)))
			} else {
				answer.Kept = (<-time.After(100 * time.Second)).Sub(begun) > 28*time.Hour
			}
			_ = json.NewEncoder(w).Encode(answer)
		})}
		go func() { _ = server.Serve(pipe) }()
		defer server.Close()
		if err := u.Send(t.Context(), &cli.Context{Err: io.Discard}); err != nil {
			t.Fatal(err)
		}
		if age := time.Since(begun) - time.Duration(firstKept.Load()); age > 12*time.Hour {
			t.Errorf("the servers last heard of the first file %v ago", age)
		}
	})
}
