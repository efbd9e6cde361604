package api

import (
	"encoding/json"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
)

func TestABatchLeavesOutStepsThatAreOver(t *testing.T) {
	var b progressBatch
	for report := range strings.FieldsSeq("a:look a:fit b:look a:disks b:fit a:end b:undo b:define b:start") {
		id, step, _ := strings.Cut(report, ":")
		p := planner.Progress{Operation: state.Operation{ID: id, Phase: state.Running}, Step: step}
		switch step {
		case "end":
			p.Operation.Phase = state.Done
		case "undo":
			p.Message = "no space left"
		}
		b.Add(&p)
	}
	w := httptest.NewRecorder()
	b.SendTo(newSSEStream(w))
	var sent []string
	for line := range strings.Lines(w.Body.String()) {
		var e wire.Event
		if json.Unmarshal([]byte(strings.TrimPrefix(line, "data: ")), &e) == nil {
			sent = append(sent, e.Operation.ID+":"+e.Step)
		}
	}
	if got, want := strings.Join(sent, " "), "a:look b:look a:end b:undo b:start"; got != want || !w.Flushed {
		t.Errorf("sent %q, want %q; flushed: %v", got, want, w.Flushed)
	}
}
