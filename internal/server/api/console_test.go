package api_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// silentHost is a controller whose host doesn't answer.
type silentHost struct{ *fake }

var errSilentHost = errors.New("host a: no answer")

func (silentHost) HasSPICE(context.Context, spec.Address) (bool, error) { return false, errSilentHost }

func TestConsoleOfASilentHostIsRefused(t *testing.T) {
	f := &fake{}
	f.st.Instances = f.st.Instances.With("instance.web", &state.Instance{Address: "instance.web"})
	stream, err := serve(t, f, api.Ports{Consoles: silentHost{f}}).Console(t.Context(), "instance.web", false, 0)
	if err == nil {
		stream.Close()
		t.Fatal("the console opened")
	}
	if !strings.Contains(err.Error(), errSilentHost.Error()) {
		t.Errorf("got %v, want %v", err, errSilentHost)
	}
}

func (silentHost) ParkedCause(string) error { return errSilentHost }

func TestResultHasTheParkedCause(t *testing.T) {
	f := &fake{settle: make(chan struct{}), approved: planner.Approved{Revision: 1, Operations: []string{"1-0"}}}
	f.st.Operations = f.st.Operations.With("1-0", &state.Operation{ID: "1-0", Phase: state.Running})
	close(f.settle)
	c := serve(t, f, api.Ports{Executor: silentHost{f}})
	var left []wire.Operation
	err := c.Apply(t.Context(), wire.ApplyRequest{}, func(e wire.Event) error {
		if e.Result != nil {
			left = e.Result.Left
		}
		return nil
	})
	if err != nil || len(left) != 1 || left[0].Error != errSilentHost.Error() {
		t.Errorf("left are %+v, %v", left, err)
	}
}

// patientHost is a controller whose console lasts until its context ends, and then fails as a driver does.
type patientHost struct{ *fake }

func (patientHost) Console(ctx context.Context, _ spec.Address, rw io.ReadWriter, _ bool) error {
	_, _ = io.Copy(io.Discard, rw)
	<-ctx.Done()
	return ctx.Err()
}

func TestClientThatLeavesAConsoleIsToldNoFailure(t *testing.T) {
	f := &fake{}
	f.st.Instances = f.st.Instances.With("instance.web", &state.Instance{Address: "instance.web"})
	server := httptest.NewUnstartedServer(api.New(api.Ports{Planner: f, Consoles: patientHost{f}}))
	server.Config.ConnContext = auth.InProcess
	server.Start()
	defer server.Close()
	conn, err := net.DialTCP("tcp", nil, server.Listener.Addr().(*net.TCPAddr))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprint(conn, "POST /v1/console?address=instance.web HTTP/1.1\r\nHost: localhost\r\n\r\n")
	stream := bufio.NewReader(conn)
	if resp, err := http.ReadResponse(stream, nil); err != nil || resp.StatusCode != http.StatusSwitchingProtocols {
		t.Fatal(resp, err)
	}
	if err := conn.CloseWrite(); err != nil {
		t.Fatal(err)
	}
	if said, err := io.ReadAll(stream); err != nil || len(said) > 0 {
		t.Errorf("got %q, %v after leaving", said, err)
	}
}
