package api_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/whatif"
)

func TestWhatIfFromTheRecord(t *testing.T) {
	t.Parallel()
	alike := func(n int) *spec.Spec {
		s := fleet(n, "#cloud-config")
		for i := range s.Instances {
			s.Instances[i].Metadata = nil
		}
		return s
	}
	h, _ := observedFixture(t, alike(3))
	drained := alike(3)
	drained.Hosts[0].Mode = spec.ModeDrain
	for req, edited := range map[wire.WhatIfRequest]*spec.Spec{
		{Address: "host.kvm1", Mode: "drain"}:   drained,
		{Address: "instance.vm", Count: new(5)}: alike(5),
		{Address: "instance.vm", Count: new(0)}: alike(0),
	} {
		got, err := h.as(state.Viewer).WhatIf(t.Context(), req)
		if err != nil || got.Certainty != "estimate" || got.Plan.Empty() || len(got.Edits) != 1 ||
			got.Plan.Digest != h.plan(h.encoded(edited)).Digest {
			t.Errorf("%+v: %+v, %v", req, got, err)
		}
	}
	if !h.plan(nil).Empty() || h.rec.State().Revision != 1 {
		t.Error("the applied spec has changed")
	}
	h.ports.RequestMemory = 64 << 20
	h.server = h.serve(h.ports)
	for body, want := range map[string]string{
		`"host.kvm9","mode":"drain"`: wire.CodeNotFound, `"host.kvm1","mode":"fenced"`: wire.CodeInvalid,
		`"host.kvm1","count":2`: wire.CodeInvalid, `"instance.vm[0]","count":2`: wire.CodeInvalid,
		`"instance.vm"`: wire.CodeInvalid, `"instance.vm","count":-1`: wire.CodeInvalid,
		`"instance.vm","count":100001`: wire.CodeInvalid, `"instance.vm","count":100000`: wire.CodeTooLarge,
	} {
		_, text := h.raw(state.Viewer, "POST", "/v1/whatif", `{"address":`+body+"}", nil)
		if !strings.Contains(text, `"code":"`+want) {
			t.Errorf("%s: %.300s, want %s", body, text, want)
		}
	}
}

func TestWhatIfFromAFolder(t *testing.T) {
	t.Parallel()
	h, _ := observedFixture(t, fleet(1, ""))
	h.ports.TryInFolder = func(_ context.Context, c whatif.Change) (api.FolderTrial, error) {
		s := fleet(c.Count, "")
		s.Hosts[1].Mode = spec.ModeCordon
		patch := whatif.Patch{Text: "+count = 3 # ask ann", HasComment: true}
		return api.FolderTrial{Outcome: &whatif.Outcome{Certainty: whatif.Exact, Spec: s, Patch: patch}}, nil
	}
	h.server = h.serve(h.ports)
	for role, getsPatch := range map[state.Role]bool{state.Viewer: false, state.Operator: true} {
		got, err := h.as(role).WhatIf(t.Context(), wire.WhatIfRequest{Address: "instance.vm", Count: new(3)})
		if err != nil || got.Plan.Summary.Create != 2 || (got.Patch != "") != getsPatch ||
			!strings.Contains(fmt.Sprint(got.Notes), "changes of host.kvm2, which") {
			t.Errorf("%s: %+v, %v", role, got, err)
		}
	}
}

// warningPlanner gives every plan one warning that never changes, and one that names the first host's mode.
type warningPlanner struct{ api.Planner }

func (w warningPlanner) Plan(
	ctx context.Context, s *spec.Spec, o plan.Options,
) (*plan.Plan, *observed.Fleet, error) {
	p, seen, err := w.Planner.Plan(ctx, s, o)
	if err == nil {
		p.Warnings = []plan.Message{{Summary: "standing"}, {Summary: string(s.Hosts[0].Mode)}}
	}
	return p, seen, err
}

func TestWhatIfAloneLeavesOutTheFoldersOtherEdits(t *testing.T) {
	t.Parallel()
	h, _ := observedFixture(t, fleet(4, ""))
	h.ports.TryInFolder = func(context.Context, whatif.Change) (api.FolderTrial, error) {
		s := fleet(0, "")
		s.Hosts[0].Mode = spec.ModeDrain
		return api.FolderTrial{Outcome: &whatif.Outcome{Certainty: whatif.Exact, Spec: s}}, nil
	}
	h.ports.Planner = warningPlanner{h.ports.Planner}
	h.server = h.serve(h.ports)
	for alone, want := range map[bool][3]int{false: {0, 4, 2}, true: {2, 0, 1}} {
		got, err := h.as(state.Viewer).WhatIf(t.Context(),
			wire.WhatIfRequest{Address: "host.kvm1", Mode: "drain", Alone: alone})
		if err != nil || [3]int{got.Plan.Summary.Live, got.Plan.Summary.Terminate, len(got.Plan.Warnings)} != want ||
			strings.Contains(fmt.Sprint(got.Notes), "`novaplan apply -target host.kvm1`") != alone {
			t.Errorf("alone %v: %+v, %v", alone, got, err)
		}
	}
}

func TestSpecTextInParts(t *testing.T) {
	t.Parallel()
	h, _ := observedFixture(t, fleet(3, "#cloud-config"))
	c := h.as(state.Viewer)
	whole, err := c.SpecText(t.Context(), client.SpecQuery{})
	if err != nil || whole.Revision != 1 || !strings.Contains(whole.Text, `user_data = "(sensitive)"`) {
		t.Fatalf("%+v, %v", whole, err)
	}
	h.apply(h.as(state.Operator), h.encoded(fleet(4, "#cloud-config")), "second")
	joined := ""
	for q := (client.SpecQuery{From: wire.From{Revision: 1}, Limit: 7}); joined == "" || q.Offset > 0; {
		part, err := c.SpecText(t.Context(), q)
		if err != nil || part.Text == "" || strings.Count(part.Text, "\n") > q.Limit {
			t.Fatalf("%+v, %v", part, err)
		}
		joined, q.Offset = joined+part.Text, part.Next
	}
	if joined != whole.Text {
		t.Errorf("the parts:\n%s\nthe whole:\n%s", joined, whole.Text)
	}
}

func TestWhatIfIsChargedForWhatInstancesHold(t *testing.T) {
	t.Parallel()
	heavy := fleet(1, "")
	for i := range 128 {
		heavy.Instances[0].Metadata[fmt.Sprint("key", i)] = "value"
	}
	for name, tc := range map[string]struct {
		inForce, inFolder *spec.Spec
		status            int
	}{
		"light":               {fleet(1, ""), fleet(1, ""), 200},
		"heavy in force":      {heavy, nil, 413},
		"heavy in the folder": {fleet(0, ""), heavy, 413},
	} {
		h, _ := observedFixture(t, tc.inForce)
		h.ports.RequestMemory = 64 << 20
		h.ports.TryInFolder = func(context.Context, whatif.Change) (api.FolderTrial, error) {
			return api.FolderTrial{Outcome: &whatif.Outcome{Spec: tc.inFolder}}, nil
		}
		h.server = h.serve(h.ports)
		status, text := h.raw(state.Viewer, "POST", "/v1/whatif", `{"address":"instance.vm","count":2000}`, nil)
		if status != tc.status {
			t.Errorf("%s: %d %.200s", name, status, text)
		}
	}
}
