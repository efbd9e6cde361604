package reconcile

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
)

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
