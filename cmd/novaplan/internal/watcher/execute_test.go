package watcher

import (
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
)

func TestInterruptBeforeTheApprovalStillWithdraws(t *testing.T) {
	var cancelled atomic.Bool
	mux := http.NewServeMux()
	mux.HandleFunc("/v1/cancel", func(w http.ResponseWriter, _ *http.Request) {
		cancelled.Store(true)
		fmt.Fprint(w, "{}")
	})
	mux.HandleFunc("/v1/apply", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		fmt.Fprintf(w, "data: {\"type\":%q}\n\n", wire.EventApproved)
		fmt.Fprintf(w, "data: {\"type\":%q,\"result\":{}}\n\n", wire.EventSettled)
	})
	pipe, server := client.NewPipe(), &http.Server{Handler: mux}
	go func() { _ = server.Serve(pipe) }()
	defer server.Close()

	session := &connect.Session{Client: client.New(pipe.Dial)}
	defer session.Close()
	a := &activeApply{p: &planning.Proposal{Session: session}, id: "r1", done: make(chan struct{})}
	a.withdrawn.Store(true)
	a.follow(t.Context(), &cli.Context{Err: io.Discard}, wire.ApplyRequest{}, func(wire.Event) error { return nil })
	if a.err != nil || !cancelled.Load() {
		t.Errorf("cancelled: %v, error: %v", cancelled.Load(), a.err)
	}
}
