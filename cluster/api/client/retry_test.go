package client

import (
	"io"
	"maps"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

func TestRetryAfter(t *testing.T) {
	for name, tc := range map[string]struct {
		status int
		header http.Header
		asked  int // twice when the client waits for the half minute that the server is busy
	}{
		"too many":      {429, http.Header{"Retry-After": {"30"}}, 2},
		"overloaded":    {503, http.Header{"Retry-After": {"30"}}, 2},
		"a date":        {503, http.Header{"Retry-After": {"Sat, 01 Jan 2000 00:00:30 GMT"}}, 2},
		"too long":      {503, http.Header{"Retry-After": {"3600"}}, 1},
		"given up":      {503, http.Header{"Retry-After": {"120"}}, 1},
		"no time":       {503, nil, 1},
		"a wrong token": {429, http.Header{"Retry-After": {"30"}, "Www-Authenticate": {"Bearer"}}, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			free, asked, pipe := time.Now().Add(30*time.Second), 0, NewPipe()
			server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				body, _ := io.ReadAll(r.Body)
				if asked++; time.Now().Before(free) {
					maps.Copy(w.Header(), tc.header)
					w.WriteHeader(tc.status)
				}
				_, _ = w.Write(body)
			})}
			go func() { _ = server.Serve(pipe) }()
			defer server.Close()
			giveUp := make(chan struct{})
			defer time.AfterFunc(time.Minute, func() { close(giveUp) }).Stop()
			err := New(pipe.Dial).Cancel(RetryUntil(t.Context(), giveUp), wire.CancelRequest{})
			if asked != tc.asked || (err == nil) != (tc.asked == 2) {
				t.Errorf("%s: asked %d times, want %d: %v", name, asked, tc.asked, err)
			}
		})
	}
}
