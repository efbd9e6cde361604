package api_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/api"
	"github.com/novaplan/novaplan/cluster/state"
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
