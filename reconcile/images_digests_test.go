package reconcile_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// TestUnknownImageIsFetchedFirst: an image at another address is the same one when its content is. Until that is known
// nothing happens to a guest.
func TestUnknownImageIsFetchedFirst(t *testing.T) {
	same, other := "sha256:"+strings.Repeat("12", 32), "sha256:"+strings.Repeat("34", 32)
	f := newFleet(t, 1, false)
	f.rec = cluster.NewMemory(state.Real)
	var digest string
	var asked int
	f.opts.Contents = func(_ context.Context, image spec.Image) (string, error) {
		asked++
		if digest == "" {
			return "", errors.New("no server")
		}
		return digest, nil
	}
	f.spec.Images[0].Location, f.spec.Images[0].Checksum = "https://a.example.org/debian.qcow2", same
	f.wantInstances(1)
	f.startController()
	defer f.kill()
	f.apply()
	offered := func() *plan.Plan {
		if out := f.offer(planner.Policy{Auto: planner.AutoNone}); out.Plan != nil {
			return out.Plan
		}
		return &plan.Plan{}
	}
	if offered(); asked > 0 {
		t.Errorf("fetched %d times for what is known", asked)
	}
	f.spec.Images[0].Location, f.spec.Images[0].Checksum = "https://b.example.org/debian.qcow2", ""
	// The last case is applied.
	for _, c := range [][2]string{{"", plan.CodeImageUnknown}, {other, string(plan.ActRebuild)}, {same, ""}} {
		found, want := c[0], c[1]
		digest = found
		p, got := offered(), ""
		for _, m := range p.Errors {
			got += m.Code
		}
		if slices.ContainsFunc(p.Changes, func(ch plan.Change) bool { return ch.Action == plan.ActRebuild }) {
			got += string(plan.ActRebuild)
		}
		if got != want {
			t.Errorf("found %q: %q, want %q", found, got, want)
		}
	}
	asked = 0
	wanted := f.copySpec()
	if _, _, err := f.c.Plan(t.Context(), &wanted, plan.Options{}); err != nil || asked > 0 {
		t.Error("somebody who only looks had an image fetched")
	}
}
