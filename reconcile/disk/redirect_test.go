package disk

import (
	"bytes"
	"io"
	"net/http"
	"testing"

	"github.com/novaplan/novaplan/spec"
)

// downgrader stands in for the network. It redirects https to http, where it has an image.
type downgrader struct{ plainRequests int }

func (d *downgrader) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Scheme == "https" {
		to := http.Header{"Location": {"http://mirror.invalid" + r.URL.Path}}
		return &http.Response{StatusCode: http.StatusFound, Header: to, Body: http.NoBody}, nil
	}
	d.plainRequests++
	body := io.NopCloser(bytes.NewReader(testImage()))
	return &http.Response{StatusCode: http.StatusOK, ContentLength: -1, Body: body}, nil
}

func TestRedirectsToPlainHTTP(t *testing.T) {
	const source = "https://images.invalid/a"
	for name, c := range map[string]struct {
		image spec.Image
		want  error
	}{
		"unasked":       {spec.Image{Location: source}, errPlainRedirect},
		"of the list":   {spec.Image{Address: "volume.v", Location: source, Checksum: source + "s"}, errPlainRedirect},
		"with checksum": {spec.Image{Location: source, Checksum: sha256Of(testImage())}, nil},
		"seen before":   {spec.Image{Location: source, Digest: sha256Of(testImage())}, nil},
		"accepted":      {spec.Image{Location: source, Unverified: true}, nil},
	} {
		s, network := newStore(t), &downgrader{}
		s.opts.Client, c.image.Format = &http.Client{Transport: network}, "qcow2"
		_, err := s.Fetch(t.Context(), c.image, nil)
		if wantKind(t, name, err, c.want); c.want != nil && network.plainRequests > 0 {
			t.Errorf("%s: the redirect was followed", name)
		}
	}
}
