package api

import (
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/planner"
)

type copyingExecutor struct {
	Executor
	reports map[string]*planner.Progress
}

func (e copyingExecutor) Transfer(id string) *planner.Progress { return e.reports[id] }

func TestStatusHasTransfers(t *testing.T) {
	var h Handler
	h.Executor = copyingExecutor{reports: map[string]*planner.Progress{
		"1": {Step: "sending", Done: 10, Total: 130, Remaining: 120, Rate: 2, TimeLeft: time.Minute},
		"2": {Step: "sending", Done: 130, Total: 130},
	}}
	all := make([]wire.Pending, 3)
	all[0].ID, all[1].ID = "1", "2"
	h.addTransfers(all)
	want := wire.Transfer{Step: "sending", Done: 10, Remaining: 120, Rate: 2, SecondsLeft: 60}
	if all[0].Transfer == nil || *all[0].Transfer != want || all[1].Transfer != nil || all[2].Transfer != nil {
		t.Errorf("got %+v, %+v and %+v", all[0].Transfer, all[1].Transfer, all[2].Transfer)
	}
}
