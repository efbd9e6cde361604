package client

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

func TestUnansweredChangeHasAnUnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			<-r.Context().Done()
		})}
		pipe := NewPipe()
		go func() { _ = server.Serve(pipe) }()
		defer server.Close()
		silent := New(pipe.Dial)
		defer silent.Close()
		absent := New(func(context.Context) (net.Conn, error) { return nil, errors.New("refused") })
		change := func(ctx context.Context, c *Client) error { return c.SetPassword(ctx, wire.PasswordRequest{}) }
		read := func(ctx context.Context, c *Client) error { _, err := c.Instance(ctx, "instance.db"); return err }
		for name, tc := range map[string]struct {
			client    *Client
			call      func(context.Context, *Client) error
			isUnknown bool
		}{"change": {silent, change, true}, "read": {silent, read, false}, "unsent": {absent, change, false}} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			err := tc.call(ctx, tc.client)
			if cancel(); err == nil || strings.Contains(err.Error(), "unknown whether") != tc.isUnknown {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}
