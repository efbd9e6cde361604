package progress

import (
	"fmt"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
)

func TestRepeatedWarningsAreCounted(t *testing.T) {
	var out strings.Builder
	l := NewLines(&out, render.Palette{})
	for i := range 40 {
		o := &wire.Operation{Instance: fmt.Sprintf("instance.web[%d]", i)}
		_ = l.Report(wire.Event{Operation: o, Step: state.StepWarning, Message: "root is squashed"})
	}
	_ = l.Report(wire.Event{Type: wire.EventSettled})
	if got := out.String(); strings.Count(got, "\n") != 2 || !strings.Contains(got, "1 of 40 alike; also instance.web[1]") {
		t.Errorf("got\n%s", got)
	}
}
