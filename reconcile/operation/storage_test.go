package operation

import (
	"log/slog"
	"testing"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func TestWarnsOfExposedPoolOncePerRevision(t *testing.T) {
	warnings := 0
	r := &Runner{env: &Env{Report: func(planner.Progress) { warnings++ }}, log: slog.New(slog.DiscardHandler)}
	for want := 1; want <= 2; want++ {
		r.op.Revision++
		r.warnIfExposed(hypervisor.Volume{Path: "/closed/a"})
		r.warnIfExposed(hypervisor.Volume{Path: "/open/a", Exposed: true})
		r.warnIfExposed(hypervisor.Volume{Path: "/open/b", Exposed: true})
		if warnings != want {
			t.Fatalf("got %d warnings, want %d", warnings, want)
		}
	}
}
