package images

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
)

// listServer answers every request alike. Without a status it hangs.
type listServer struct {
	status int
	text   string
}

func (s *listServer) RoundTrip(r *http.Request) (*http.Response, error) {
	if s.status == 0 {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	return &http.Response{
		StatusCode: s.status, Status: http.StatusText(s.status), Body: io.NopCloser(strings.NewReader(s.text)),
	}, nil
}

func TestChecksumInForceServes(t *testing.T) {
	const source = "https://images.example.org/os.qcow2"
	old, recorded := strings.Repeat("a", 64), "sha256:"+strings.Repeat("b", 64)
	for name, failure := range map[string]listServer{
		"gone": {404, ""}, "forbidden": {403, ""}, "broken": {503, ""}, "hanging": {}, "garbage": {200, "<html>"},
		"without the file": {200, old + "  other.qcow2\n"},
	} {
		synctest.Test(t, func(t *testing.T) {
			server := &listServer{200, old + "  os.qcow2\n"}
			store, err := disk.NewStore(t.TempDir(), disk.StoreOptions{Client: &http.Client{Transport: server}})
			if err != nil {
				t.Fatal(err)
			}
			var warned string
			var unread error
			id := &Identifier{Store: store, Warn: func(_ spec.Address, err error) { warned += err.Error() }}
			id.InForce = func(context.Context) ([]spec.Image, error) {
				return []spec.Image{{Address: "image.os", Location: source, Checksum: recorded}}, unread
			}
			identify := func(source string) (string, error) {
				image := spec.Image{Address: "image.os", Location: source, Checksum: "https://images.example.org/SUMS"}
				s := &spec.Spec{Images: []spec.Image{image, image, image}}
				err := id.Identify(t.Context(), s, state.Real)
				return s.Images[2].Checksum, err
			}
			if sum, err := identify(source); sum != "sha256:"+old || err != nil || warned != "" {
				t.Fatalf("with its list: %s, %v, %s", sum, err, warned)
			}
			*server = failure
			begun := time.Now()
			if sum, err := identify(source); sum != recorded || err != nil || !strings.Contains(warned, recorded) ||
				time.Since(begun) > 20*time.Second {
				t.Errorf("%s: %s, %v after %v, warned of %q", name, sum, err, time.Since(begun), warned)
			}
			if _, err := identify(source + "2"); !strings.Contains(fmt.Sprint(err), "write the checksum itself") {
				t.Errorf("%s, for a new source: %v", name, err)
			}
			unread = errors.New("no leader")
			if sum, err := identify(source); err == nil {
				t.Errorf("%s, without the record: %s", name, sum)
			}
		})
	}
}

func TestAMoveNeedsNoImageFile(t *testing.T) {
	s := &spec.Spec{
		Images: []spec.Image{{Address: "image.os", Location: "/gone.qcow2", Format: "qcow2"}},
		Instances: []spec.Instance{
			{Address: "instance.a", Image: "image.os"}, {Address: "instance.b", Image: "image.os"},
		},
	}
	for other, want := range map[string]bool{"live-migrate": false, "rebuild-elsewhere": false, "create": true} {
		plan := &wire.Plan{Changes: []wire.Change{
			{Address: "instance.a", Action: other, Operations: []string{"1"}},
			{Address: "instance.b", Action: "cold-migrate", Operations: []string{"2"}},
			{Address: "image.os", Action: "upload"},
		}}
		if Needed(s, plan)["image.os"] != want {
			t.Errorf("beside %s, want %v", other, want)
		}
	}
}
