package api_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api"
)

// noted returns the lines of a kind in the history.
func (h *fixture) noted(kind string) (lines []string) {
	for _, e := range h.rec.State().History.All() {
		if e.Kind == kind {
			lines = append(lines, e.Message)
		}
	}
	return lines
}

// TestFailedLoginsAtAFollower are in the history too, as the follower saw them, and few however many there are.
func TestFailedLoginsAtAFollower(t *testing.T) {
	m := newMembers(t)
	for range 50 {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, m.follower.URL+"/v1/history", nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Authorization", "Bearer guess")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
	}
	m.until("the failed login is in the history", func(state.State) bool { return len(m.noted("login")) > 0 })
	for _, e := range m.rec.State().History.All() {
		if e.Kind == "login" && (e.From != "127.0.0.1" || e.By != "nobody") {
			t.Errorf("event %+v", e)
		}
	}
	if lines := m.noted("login"); len(lines) != 1 {
		t.Errorf("the history has %q", lines)
	}
}

// fakeMembers are members that do as they are told, or fail.
type fakeMembers struct {
	fails error
	sent  int // bytes of an archive before it fails
}

func (k *fakeMembers) Members(context.Context) ([]wire.Member, error)   { return nil, k.fails }
func (k *fakeMembers) RemoveMember(context.Context, string) error       { return k.fails }
func (k *fakeMembers) TransferLeadership(context.Context, string) error { return k.fails }
func (k *fakeMembers) Restore(_ context.Context, r io.Reader) error {
	_, err := io.Copy(io.Discard, r)
	return errors.Join(err, k.fails)
}
func (k *fakeMembers) Save(_ context.Context, w io.Writer) (wire.Snapshot, error) {
	if k.sent == 0 {
		return wire.Snapshot{}, k.fails
	}
	_, err := io.WriteString(w, strings.Repeat("x", k.sent))
	return wire.Snapshot{}, errors.Join(err, k.fails)
}

// TestWhatHappenedToMembersIsNoted, and what didn't happen isn't.
func TestWhatHappenedToMembersIsNoted(t *testing.T) {
	h := newFixture(t)
	keep := &fakeMembers{}
	h.ports.Members = keep
	h.server = h.serve(h.ports)
	c := h.as(state.Admin)
	do := func() []error {
		return []error{
			c.RemoveMember(t.Context(), "beta"), c.TransferLeadership(t.Context(), ""),
			c.SaveSnapshot(t.Context(), io.Discard), c.RestoreSnapshot(t.Context(), []byte("archive")),
		}
	}
	keep.fails = errors.New("no")
	for i, err := range do() {
		if api.AsError(err).Code != wire.CodeFailed || api.AsError(err).Message != "no" {
			t.Errorf("call %d: %v", i, err)
		}
	}
	if lines := append(h.noted("member"), h.noted("snapshot")...); len(lines) > 0 {
		t.Errorf("nothing happened, but the history has %q", lines)
	}
	keep.fails, keep.sent = nil, 10
	for i, err := range do() {
		if err != nil {
			t.Errorf("call %d: %v", i, err)
		}
	}
	want := []string{
		"member beta removed", "member another asked to lead", "snapshot saved", "record restored from a snapshot",
	}
	if diff := cmp.Diff(want, append(h.noted("member"), h.noted("snapshot")...)); diff != "" {
		t.Errorf("history (-want +got):\n%s", diff)
	}
	keep.fails = errors.New("no")
	if err := c.SaveSnapshot(t.Context(), io.Discard); err == nil {
		t.Error("half an archive was taken for a whole one")
	}
	h.until("that is in the history", func(state.State) bool {
		return slices.Contains(h.noted("snapshot"), "snapshot begun, and cut off")
	})
}

// TestLostLeadershipIsNobodysFault: other members and later tries may be luckier, and clients are told so.
func TestLostLeadershipIsNobodysFault(t *testing.T) {
	for want, err := range map[string]error{
		wire.CodeUnavailable: fmt.Errorf("remove: %w", cluster.ErrNotLeader),
		wire.CodeNoLeader:    fmt.Errorf("%w: 1 of 3 voters", cluster.ErrNoLeader),
		wire.CodeFailed:      cluster.ErrWrongOwner,
	} {
		if got := api.AsError(err).Code; got != want {
			t.Errorf("%v: %s, want %s", err, got, want)
		}
	}
}

// TestALeaderIsRemovedInTwoSteps: it hands over, and the next leader removes it.
func TestALeaderIsRemovedInTwoSteps(t *testing.T) {
	h := newFixture(t)
	steps := &resigningLeader{}
	h.ports.Members = steps
	h.server = h.serve(h.ports)
	if err := h.as(state.Admin).RemoveMember(t.Context(), "alpha"); err != nil || steps.asked != 3 {
		t.Errorf("after %d tries: %v", steps.asked, err)
	}
}

// TestRemovingNobodyFails also where another answer than the first one comes to tell so.
func TestRemovingNobodyFails(t *testing.T) {
	h := newFixture(t)
	steps := &resigningLeader{}
	h.ports.Members = steps
	h.server = h.serve(h.ports)
	if err := h.as(state.Admin).RemoveMember(t.Context(), "aplha"); err == nil {
		t.Errorf("a member that never was counts as removed after %d tries", steps.asked)
	}
}

// resigningLeader has a leader that hands over, and one whose answer is lost.
type resigningLeader struct {
	fakeMembers
	asked int
}

// Members returns alpha until it is removed.
func (k *resigningLeader) Members(context.Context) ([]wire.Member, error) {
	if k.asked >= 2 {
		return nil, nil
	}
	return []wire.Member{{ID: "alpha"}}, nil
}

func (k *resigningLeader) RemoveMember(context.Context, string) error {
	k.asked++
	switch k.asked {
	case 1:
		return cluster.ErrNotLeader
	case 2:
		panic(http.ErrAbortHandler)
	}
	return errors.New(`there is no member "alpha"`)
}
