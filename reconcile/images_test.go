package reconcile

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
)

// The use of many images is recorded in batches that don't depend on the order of observation.
func TestUsedImagesInParts(t *testing.T) {
	used := make([]state.CachedImage, 2*imagesPerCommand+1)
	for i := range used {
		used[i] = state.CachedImage{
			Host: "host.kvm1", Pool: state.Pool{Path: "/srv/vms"},
			Volume: fmt.Sprintf("np-image-%04d.qcow2", len(used)-i),
		}
	}
	var keys []string
	for _, command := range imageUseCommands(used) {
		if n := len(command.NoteImages.Used); n == 0 || n > imagesPerCommand {
			t.Errorf("one command notes %d images", n)
		}
		for _, image := range command.NoteImages.Used {
			keys = append(keys, image.Key())
		}
	}
	if len(keys) != len(used) || !slices.IsSorted(keys) {
		t.Errorf("%d of %d images are noted, in order: %v", len(keys), len(used), slices.IsSorted(keys))
	}
	if imageUseCommands(nil) != nil {
		t.Error("nothing is noted of none")
	}
}

// TestRetargetedBuildMayFetch: its prefetch has fetched nothing if the first host had the image.
func TestRetargetedBuildMayFetch(t *testing.T) {
	mirror := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write(make([]byte, 4096))
	}))
	defer mirror.Close()
	store, err := disk.NewStore(t.TempDir(), disk.StoreOptions{})
	if err != nil {
		t.Fatal(err)
	}
	image := spec.Image{Address: "red/image.os", Location: mirror.URL, Format: "raw"}
	it, op := &item{fetched: map[spec.Address]error{}}, &state.Operation{Action: state.Create}
	for _, want := range []error{errNotFetched, nil} {
		if _, err := store.Fetch(withoutSlowFetches(t.Context(), it, op), image, nil); !errors.Is(err, want) {
			t.Errorf("after %v: %v", op.Tried, err)
		}
		op.Tried = append(op.Tried, "host.kvm1")
	}
}
