package api

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/internal/server/api/budget"
	"github.com/novaplan/novaplan/internal/server/api/transfer"
	"github.com/novaplan/novaplan/spec"
)

type copySealer struct{}

func (copySealer) Seal(plain string) (spec.Secret, error) {
	return spec.Secret{Sealed: []byte(plain)}, nil
}

// overBothVersions runs a test in virtual time, with a server behind a pipe, over HTTP/1.1 and over HTTP/2.
func overBothVersions(t *testing.T, test func(t *testing.T, b *budget.Budget, post func(io.Reader) *http.Response)) {
	for _, version := range []string{"HTTP/1.1", "HTTP/2.0"} {
		synctest.Test(t, func(t *testing.T) {
			protocols := new(http.Protocols)
			protocols.SetHTTP1(version == "HTTP/1.1")
			protocols.SetUnencryptedHTTP2(version == "HTTP/2.0")
			h, pipe := New(Ports{Planner: emptyPlanner{}, Sealer: copySealer{}}), client.NewPipe()
			server := &http.Server{Handler: h, ConnContext: auth.FromMember, Protocols: protocols}
			go func() { _ = server.Serve(pipe) }()
			c := &http.Client{Transport: &http.Transport{
				Protocols: protocols, HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: transfer.PieceSize},
				DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return pipe.Dial(ctx) },
			}}
			test(t, h.budget, func(body io.Reader) *http.Response {
				resp, err := c.Post("http://novaplan/v1/seal", "application/json", body)
				if err != nil || resp.Proto != version {
					t.Fatalf("%s: %v, %v", version, resp, err)
				}
				return resp
			})
			_ = server.Close()
			<-time.After(time.Minute) // connections linger
		})
	}
}

func inUse(b *budget.Budget) int64 {
	synctest.Wait()
	return b.InUse()
}

func TestTricklingBodyIsGivenUp(t *testing.T) {
	overBothVersions(t, func(t *testing.T, b *budget.Budget, post func(io.Reader) *http.Response) {
		body, send := io.Pipe()
		defer body.Close()
		go func() {
			for _, err := send.Write(make([]byte, 3*transfer.PieceSize)); err == nil; _, err = send.Write([]byte{0}) {
				<-time.After(3 * time.Second)
			}
		}()
		resp := post(body)
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusRequestTimeout || inUse(b) != 0 {
			t.Errorf("%s: %s, and %d bytes are in use", resp.Proto, resp.Status, inUse(b))
		}
	})
}

func TestUnreadAnswerIsGivenUp(t *testing.T) {
	overBothVersions(t, func(t *testing.T, b *budget.Budget, post func(io.Reader) *http.Response) {
		noise := make([]byte, 1<<20) // stays large when it is compressed
		_, _ = rand.Read(noise)
		resp := post(strings.NewReader(`{"texts":["` + hex.EncodeToString(noise) + `"]}`))
		defer resp.Body.Close()
		before := inUse(b)
		<-time.After(2 * transfer.PieceWait)
		if before == 0 || inUse(b) != 0 {
			t.Errorf("%s: %d bytes were in use, and %d still are", resp.Proto, before, inUse(b))
		}
	})
}
