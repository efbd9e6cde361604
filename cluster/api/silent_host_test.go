package api_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/api"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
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
