package conformance

import (
	"bytes"
	"context"
	"io"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// sendRequest puts data into a volume on host a, and returns the request that sends it to a new volume on b.
func (s *suite) sendRequest(t *testing.T, data []byte) hypervisor.SendRequest {
	req := hypervisor.SendRequest{
		Dest: s.Hosts[1], Address: s.migrateRequest(t, hypervisor.Definition{}).Address,
		FromPool: s.LocalPool, From: volumeName("from.raw"), ToPool: s.LocalPool, To: volumeName("to.raw"),
	}
	s.createVolume(t, s.a, s.LocalPool, hypervisor.VolumeSpec{Name: req.From, Format: "raw"})
	s.createVolume(t, s.b, s.LocalPool, hypervisor.VolumeSpec{Name: req.To, Format: "raw"})
	must(t, s.a.UploadVolume(t.Context(), s.LocalPool, req.From, bytes.NewReader(data), int64(len(data)), nil))
	return req
}

func (s *suite) wantContent(t *testing.T, host hypervisor.Host, name string, want []byte) {
	t.Helper()
	var got bytes.Buffer
	must(t, host.DownloadVolume(t.Context(), s.LocalPool, name, &got, nil))
	if !bytes.Equal(got.Bytes(), want) {
		t.Errorf("the %d bytes of %s aren't the %d that are wanted", got.Len(), name, len(want))
	}
}

func testSend(t *testing.T, s *suite) {
	ctx, id := t.Context(), uuid.NewString()
	for _, data := range [][]byte{randomBytes(3*mib + 12345), randomBytes(1000)} {
		req := s.sendRequest(t, data)
		req.EditHeader = func(r io.Reader) (io.Reader, error) {
			_, err := io.CopyN(io.Discard, r, 4)
			return io.MultiReader(strings.NewReader("edit"), r), err
		}
		file := []string{s.LocalPool.Path + "/" + req.From}
		before, err := s.a.StatFiles(ctx, file)
		must(t, err)
		must(t, s.a.SendVolume(ctx, id, req, nil))
		s.wantContent(t, s.b, req.To, append([]byte("edit"), data[4:]...))
		local := hypervisor.SendRequest{FromPool: s.LocalPool, From: req.From, ToPool: s.LocalPool, To: req.To}
		s.createVolume(t, s.a, s.LocalPool, hypervisor.VolumeSpec{Name: local.To, Format: "raw"})
		must(t, s.a.SendVolume(ctx, id, local, nil))
		s.wantContent(t, s.a, local.To, data)
		s.wantContent(t, s.a, req.From, data)
		if after, err := s.a.StatFiles(ctx, file); err != nil || after[file[0]].Modified != before[file[0]].Modified {
			t.Errorf("the source was %v, and is %v: %v", before, after, err)
		}
	}

	req := s.sendRequest(t, randomBytes(mib))
	stranger := req
	stranger.Dest.PeerURI = s.Unreachable.URI
	wantErr(t, "a peer without a login", s.a.SendVolume(ctx, id, stranger, nil), hypervisor.ErrRefused)
	ended, cancel := context.WithCancel(ctx)
	defer cancel()
	wantErr(t, "a copy whose context ends", s.a.SendVolume(ended, id, req, func(hypervisor.SendProgress) { cancel() }),
		hypervisor.ErrUnknown)
	must(t, s.a.EndCopy(ctx, id))
	must(t, s.b.EndCopy(ctx, id))

	must(t, s.b.DeleteVolume(ctx, s.LocalPool, req.To))
	wantErr(t, "a copy into a deleted file", s.a.SendVolume(ctx, id, req, nil), hypervisor.ErrRefused)
	_, err := s.b.GetVolume(ctx, s.LocalPool, req.To)
	wantErr(t, "the deleted file", err, hypervisor.ErrNotFound)
}
