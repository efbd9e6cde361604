package reconcile

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/internal/queue"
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
	it, op := &queue.Item{Fetched: map[spec.Address]error{}}, &state.Operation{Action: state.Create}
	for _, want := range []error{errNotFetched, nil} {
		if _, err := store.Fetch(withoutSlowFetches(t.Context(), it, op), image, nil); !errors.Is(err, want) {
			t.Errorf("after %v: %v", op.Tried, err)
		}
		op.Tried = append(op.Tried, "host.kvm1")
	}
}

func TestThePasswordReachesTheConfigDrive(t *testing.T) {
	images := Images{Images: &disk.Images{}, Open: func(s spec.Secret) (string, error) { return string(s.Sealed), nil }}
	var drives [][]byte
	for _, want := range []*spec.Instance{
		{Metadata: map[string]string{spec.AdminPassKey: "hunter2"}}, // as an older version has recorded it
		{AdminPass: spec.Secret{HMAC: []byte("h"), Sealed: []byte("hunter2")}},
	} {
		desired := &state.Desired{Index: &spec.Index{Instances: map[spec.Address]*spec.Instance{"instance.a": want}}}
		drive, err := images.ConfigDrive(desired, &state.Instance{Address: "instance.a", Name: "a"},
			spec.ConfigDrive{Type: spec.ConfigDrive2}.Explicit(), disk.Server{})
		if err != nil {
			t.Fatal(err)
		}
		content, _ := io.ReadAll(drive)
		drives = append(drives, content)
	}
	if !bytes.Contains(drives[1], []byte("hunter2")) || !bytes.Equal(drives[0], drives[1]) {
		t.Error("the drive lacks the sealed password, or differs from that with the plain one")
	}
	if !bytes.Contains(drives[1], []byte("\n  \"admin_pass\": \"hunter2\"")) {
		t.Error("meta_data.json lacks the password where Nova writes it")
	}
}

func TestOnlyARecordedComputerNameReplacesTheHostName(t *testing.T) {
	desired := &state.Desired{Index: &spec.Index{Instances: map[spec.Address]*spec.Instance{
		"instance.a": {Properties: map[string]string{"os_type": "windows"}},
	}}}
	for recorded, want := range map[string]string{"": "terminal-server-0", "short-0": "short-0"} {
		in := &state.Instance{Address: "instance.a", Name: "terminal-server-0", ComputerName: recorded}
		drive, err := Images{Images: &disk.Images{}}.ConfigDrive(desired, in,
			spec.ConfigDrive{Type: spec.ConfigDrive2}.Explicit(), disk.Server{})
		if err != nil {
			t.Fatal(err)
		}
		if content, _ := io.ReadAll(drive); !bytes.Contains(content, []byte(`"hostname": "`+want+`"`)) {
			t.Errorf("with %q recorded, the drive lacks the host name %s", recorded, want)
		}
	}
}
