package api_test

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/internal/server/api/auth"
)

// TestTwoPeopleApply: whoever comes second gets the plan as it is now, with the revision that it starts from, and
// nothing is lost.
func TestTwoPeopleApply(t *testing.T) {
	h := newFixture(t)
	one, two := h.encoded(fleet(1, "")), h.encoded(fleet(2, ""))
	planOne, planTwo := h.plan(one), h.plan(two)
	request := func(s *wire.Spec, p *wire.Plan, id string) wire.ApplyRequest {
		return wire.ApplyRequest{Spec: s, Base: p.Base, Digest: p.Digest, Request: id}
	}
	var settled *wire.Result
	err := h.as(state.Operator).Apply(t.Context(), request(one, planOne, "first"), func(e wire.Event) error {
		settled = e.Result
		return nil
	})
	if err != nil || settled == nil || len(settled.Failed)+len(settled.Left) > 0 {
		t.Fatalf("the first: %+v, %v", settled, err)
	}
	var stale *wire.Plan
	err = h.as(state.Operator).Apply(t.Context(), request(two, planTwo, "second"), func(e wire.Event) error {
		if e.Type != wire.EventStale {
			t.Errorf("event %s", e.Type)
		}
		stale = e.Plan
		return nil
	})
	if err != nil || stale == nil || stale.Base != 1 || stale.Summary.Create != 1 {
		t.Fatalf("the second gets %+v, %v", stale, err)
	}
	if st := h.rec.State(); st.Revision != 1 || st.Instances.Len() != 1 {
		t.Errorf("something was lost or done: revision %d, %d instances", st.Revision, st.Instances.Len())
	}
	err = h.as(state.Operator).Apply(t.Context(), request(two, stale, "third"), func(e wire.Event) error {
		settled = e.Result
		return nil
	})
	if err != nil || settled.Done != 1 || h.rec.State().Revision != 2 {
		t.Errorf("the second again: %+v, %v", settled, err)
	}
}

// TestAnApplyOutlivesItsClient: the client goes away as soon as it is approved; the work is done, and somebody else may
// follow it.
func TestAnApplyOutlivesItsClient(t *testing.T) {
	h := newFixture(t)
	s := h.encoded(fleet(3, ""))
	p := h.plan(s)
	ctx, leave := context.WithCancel(t.Context())
	err := h.as(state.Operator).Apply(ctx, wire.ApplyRequest{Spec: s, Base: p.Base, Digest: p.Digest, Request: "q1"},
		func(wire.Event) error {
			leave()
			return errors.New("gone")
		})
	if err == nil {
		t.Fatal("the client didn't go")
	}
	h.until("three instances run", func(st state.State) bool {
		n := 0
		for _, in := range st.Instances.All() {
			if in.Phase == state.Active {
				n++
			}
		}
		return n == 3
	})
	var result *wire.Result
	finished := map[string]int{}
	err = h.as(state.Viewer).Follow(t.Context(), "q1", func(e wire.Event) error {
		if e.Type == wire.EventFinished {
			finished[e.Operation.ID]++
		}
		result = e.Result
		return nil
	})
	if err != nil || result == nil || result.Done != 5 || len(finished) != 5 {
		t.Errorf("who follows hears %+v, %v, %v", result, finished, err)
	}
	if err := h.as(state.Viewer).Follow(t.Context(), "nobody", nil); api.AsError(err).Code != wire.CodeNotFound {
		t.Errorf("a request that was never made: %v", err)
	}
}

// TestARequestIsAnsweredAgain: its answer was lost, so it is sent once more, and nothing happens twice.
func TestARequestIsAnsweredAgain(t *testing.T) {
	h := newFixture(t)
	s := h.encoded(fleet(1, ""))
	p := h.plan(s)
	req := wire.ApplyRequest{Spec: s, Base: p.Base, Digest: p.Digest, Request: "same"}
	ids := func() []string {
		var ids []string
		err := h.as(state.Operator).Apply(t.Context(), req, func(e wire.Event) error {
			for _, o := range e.Operations {
				ids = append(ids, o.ID)
			}
			if e.Type == wire.EventSettled && e.Result.Done != 3 {
				t.Errorf("result %+v", e.Result)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		return ids
	}
	first := ids()
	before := h.rec.State().Approvals
	if diff := cmp.Diff(first, ids()); diff != "" || len(first) != 3 {
		t.Errorf("operations (-first +again):\n%s", diff)
	}
	if h.rec.State().Approvals != before {
		t.Error("it was approved twice")
	}
	req.Digest = "another"
	if err := h.as(state.Operator).Apply(t.Context(), req, func(e wire.Event) error {
		if e.Type != wire.EventStale {
			t.Errorf("another plan under the same id: %s", e.Type)
		}
		return nil
	}); err != nil || h.rec.State().Approvals != before {
		t.Errorf("another plan under the same id: %v", err)
	}
}

// TestApplyWithoutAStream answers at once, and a stale one with a problem that holds the plan.
func TestApplyWithoutAStream(t *testing.T) {
	h := newFixture(t)
	s := h.encoded(fleet(1, ""))
	p := h.plan(s)
	status, body := h.raw(state.Operator, http.MethodPost,
		"/v1/apply", wire.ApplyRequest{Spec: s, Base: p.Base, Digest: "old"}, nil)
	if status != http.StatusConflict || !strings.Contains(body, `"code":"stale"`) || !strings.Contains(body, p.Digest) {
		t.Errorf("stale: %d %.300s", status, body)
	}
	status, body = h.raw(state.Operator, http.MethodPost,
		"/v1/apply", wire.ApplyRequest{Spec: s, Base: p.Base, Digest: p.Digest},
		http.Header{api.IdempotencyHeader: {"key-1"}})
	if status != http.StatusOK || !strings.Contains(body, `"request":"key-1"`) {
		t.Errorf("approved: %d %.300s", status, body)
	}
	h.until("it is done", func(st state.State) bool { return st.Instances.Len() == 1 && len(st.Running()) == 0 })
}

// TestWhoDidWhat: the history has who acted, as they proved it and not as they say, from where, in which request.
func TestWhoDidWhat(t *testing.T) {
	h := newFixture(t)
	h.apply(h.as(state.Operator), h.encoded(fleet(1, "")), "req-77")
	list, err := h.as(state.Viewer).History(t.Context(), 100)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range list.Events {
		if e.Kind != "revision" {
			continue
		}
		if !strings.HasPrefix(e.By, "token the operator (np_") || !strings.HasPrefix(e.From, "127.0.0.1:") ||
			e.Request != "req-77" {
			t.Errorf("event %+v", e)
		}
		revs, err := h.as(state.Viewer).Revisions(t.Context())
		if err != nil || revs.Revisions[0].By != e.By || !revs.Revisions[0].InForce {
			t.Errorf("revisions %+v, %v", revs, err)
		}
		if !strings.Contains(h.log.String(), "request=req-77") {
			t.Error("the log doesn't know the request")
		}
		return
	}
	t.Errorf("no revision in %+v", list.Events)
}

// TestRollback plans and applies a kept revision, which becomes a new one.
func TestRollback(t *testing.T) {
	h := newFixture(t)
	c := h.as(state.Operator)
	h.apply(c, h.encoded(fleet(1, "")), "q1")
	h.apply(c, h.encoded(fleet(3, "")), "q2")
	back := wire.From{Revision: 1}
	p, err := c.Plan(t.Context(), wire.PlanRequest{From: back})
	if err != nil || p.Summary.Terminate != 2 {
		t.Fatalf("plan %+v, %v", p, err)
	}
	if err := c.Apply(t.Context(), wire.ApplyRequest{From: back, Base: p.Base, Digest: p.Digest, Request: "q3"},
		func(wire.Event) error { return nil }); err != nil {
		t.Fatal(err)
	}
	if st := h.rec.State(); st.Revision != 3 || st.Instances.Len() != 1 {
		t.Errorf("revision %d with %d instances", st.Revision, st.Instances.Len())
	}
	d, err := c.Diff(t.Context(), 1, 3)
	if err != nil || len(d.Blocks) != 0 {
		t.Errorf("1 and 3 differ: %+v, %v", d, err)
	}
	if _, err := c.Plan(t.Context(),
		wire.PlanRequest{From: wire.From{Revision: 9}}); api.AsError(err).Code != wire.CodeNotFound {
		t.Errorf("a revision that isn't there: %v", err)
	}
}

// TestAPendingPlanIsApproved by its id, and is gone then.
func TestAPendingPlanIsApproved(t *testing.T) {
	h := newFixture(t)
	c := h.as(state.Operator)
	h.apply(c, h.encoded(fleet(1, "")), "q1")
	wanted := h.encoded(fleet(2, ""))
	seen := h.plan(wanted)
	submit := wire.SubmitRequest{
		Spec: wanted, Base: seen.Base, Digest: seen.Digest, Summary: "1 instance to create",
		Why: []string{"auto_apply is none"}, Folder: "/srv/spec",
		Message: "saved in /srv/spec", Commit: "c0ffee",
	}
	if _, err := h.as(state.Viewer).SubmitPlan(t.Context(), submit); api.AsError(err).Code != wire.CodeForbidden {
		t.Errorf("a viewer submits: %v", err)
	}
	id, err := c.SubmitPlan(t.Context(), submit)
	if err != nil || id == "" {
		t.Fatal(id, err)
	}
	if again, err := c.SubmitPlan(t.Context(), submit); again != id {
		t.Errorf("the same plan waits as %s, then as %s, %v", id, again, err)
	}
	list, err := h.as(state.Viewer).PendingPlans(t.Context())
	if err != nil || len(list.Plans) != 1 || list.Plans[0].From != "/srv/spec" {
		t.Fatalf("waiting: %+v, %v", list, err)
	}
	status, err := h.as(state.Viewer).Status(t.Context(), wire.StatusRequest{})
	if err != nil || len(status.Waiting) != 1 {
		t.Errorf("status says nothing of what waits: %+v, %v", status.Waiting, err)
	}
	from := wire.From{Pending: id}
	p, err := c.Plan(t.Context(), wire.PlanRequest{From: from})
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Apply(t.Context(), wire.ApplyRequest{From: from, Base: p.Base, Digest: p.Digest, Request: "q2"},
		func(wire.Event) error { return nil }); err != nil {
		t.Fatal(err)
	}
	if st := h.rec.State(); st.Plans.Len() != 0 || st.Instances.Len() != 2 {
		t.Errorf("%d plans wait, %d instances", st.Plans.Len(), st.Instances.Len())
	}
	if rev, _ := h.rec.State().RevisionByNumber(2); rev == nil || rev.Message != "saved in /srv/spec" ||
		rev.Commit != "c0ffee" {
		t.Errorf("the history says of it %+v", rev)
	}
	if err := c.DropPlan(t.Context(), id, ""); api.AsError(err).Code != wire.CodeNotFound {
		t.Errorf("drop what is gone: %v", err)
	}
}

// TestCancelWithdrawsOnlyOnesOwn in a controller that many use.
func TestCancelWithdrawsOnlyOnesOwn(t *testing.T) {
	h := newFixture(t)
	approve := func(id, request string) {
		h.propose(state.Command{Approve: &state.Approve{
			Stack: "default", Base: h.rec.State().Revision, PlanDigest: id, Request: request,
			Operations: []state.Operation{{ID: id, Action: state.ClaimHost, To: "host.nowhere", After: []string{}}},
		}})
	}
	h2 := &fixture{t: t, rec: h.rec, tokens: h.tokens}
	ports := h.ports
	h2.server = h2.serve(ports)
	h.apply(h.as(state.Operator), h.encoded(fleet(0, "")), "q0")
	h.ctl.Halt()
	approve("9-1", "mine")
	approve("9-2", "theirs")
	c := h2.as(state.Operator)
	if err := c.Cancel(t.Context(), wire.CancelRequest{Request: "mine"}); err != nil {
		t.Fatal(err)
	}
	mine, _ := h.rec.State().Operations.Get("9-1")
	theirs, _ := h.rec.State().Operations.Get("9-2")
	if mine.Phase != state.Cancelled || theirs.Phase == state.Cancelled {
		t.Errorf("mine is %s, theirs %s", mine.Phase, theirs.Phase)
	}
	if err := c.Cancel(t.Context(), wire.CancelRequest{}); api.AsError(err).Code != wire.CodeInvalid {
		t.Errorf("everybody's: %v", err)
	}
}

func TestTokensThroughTheAPI(t *testing.T) {
	h := newFixture(t)
	admin := h.as(state.Admin)
	if _, err := admin.Bootstrap(t.Context()); api.AsError(err).Code != wire.CodeRefused {
		t.Errorf("a first token after others: %v", err)
	}
	made, err := admin.CreateToken(t.Context(), wire.TokenRequest{Name: "ci", Role: "viewer", Seconds: 3600})
	if err != nil {
		t.Fatal(err)
	}
	if made.By == "" || made.Expires.IsZero() || !made.Live {
		t.Errorf("the new token: %+v", made.Token)
	}
	h.tokens["ci"] = made.Secret
	if _, err := h.as("ci").Revisions(t.Context()); err != nil {
		t.Errorf("the new token doesn't let in: %v", err)
	}
	list, err := admin.Tokens(t.Context())
	if err != nil || len(list.Tokens) != 4 {
		t.Errorf("tokens %+v, %v", list, err)
	}
	if err := admin.RevokeToken(t.Context(), made.ID); err != nil {
		t.Fatal(err)
	}
	if _, err := h.as("ci").Revisions(t.Context()); api.AsError(err).Code != wire.CodeUnauthorized {
		t.Errorf("a revoked token: %v", err)
	}
	h.until("the failed login is in the history", func(st state.State) bool {
		for _, e := range st.History.All() {
			if e.Kind == "login" && e.From == "127.0.0.1" && strings.Contains(e.Message, made.ID) {
				return true
			}
		}
		return false
	})
	if _, err := admin.CreateToken(t.Context(),
		wire.TokenRequest{Name: "x", Role: "root"}); api.AsError(err).Code != wire.CodeInvalid {
		t.Errorf("an unknown role: %v", err)
	}
}

// TestATokenIsMadeOnce with one key, whoever answers how often.
func TestATokenIsMadeOnce(t *testing.T) {
	h := newFixture(t)
	before := h.rec.State().Tokens.Len()
	key := http.Header{api.IdempotencyHeader: {"key-1"}}
	ci := wire.TokenRequest{Name: "ci", Role: "viewer"}
	ask := func(req wire.TokenRequest, key http.Header) (status int, made wire.NewToken) {
		status, body := h.raw(state.Admin, http.MethodPost, "/v1/tokens", req, key)
		if err := json.Unmarshal([]byte(body), &made); err != nil && status == http.StatusOK {
			t.Fatal(err)
		}
		return status, made
	}
	_, first := ask(ci, key)
	if first.Secret == "" || first.Repeated {
		t.Fatalf("the first: %+v", first)
	}
	h.tokens["ci"] = first.Secret
	if _, err := h.as("ci").Revisions(t.Context()); err != nil {
		t.Errorf("its secret doesn't let in: %v", err)
	}
	if _, again := ask(ci, key); again.ID != first.ID || !again.Repeated || again.Secret != "" {
		t.Errorf("again: %+v", again.Token)
	}
	if status, _ := ask(wire.TokenRequest{Name: "ci", Role: "admin"}, key); status != http.StatusConflict {
		t.Errorf("another token with the same key: %d", status)
	}
	if n := h.rec.State().Tokens.Len() - before; n != 1 {
		t.Errorf("%d tokens were made, want 1", n)
	}
	if _, other := ask(ci, nil); other.ID == first.ID || other.Repeated {
		t.Errorf("without a key: %+v", other)
	}
}

// TestALostTokenIsReplaced: the client asks again elsewhere, and what nobody has the secret of lets nobody in.
func TestALostTokenIsReplaced(t *testing.T) {
	h := newFixture(t)
	lost := 0
	deaf := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		lost++
		api.New(h.ports).ServeHTTP(httptest.NewRecorder(), r)
		panic(http.ErrAbortHandler)
	}))
	deaf.Config.ConnContext = auth.ConnContext
	deaf.Start()
	defer deaf.Close()
	made, err := h.at(state.Admin, deaf.URL, h.server.URL).CreateToken(t.Context(),
		wire.TokenRequest{Name: "ci", Role: "viewer"})
	if err != nil || lost == 0 {
		t.Fatalf("%v, %d answers lost", err, lost)
	}
	live := 0
	for _, token := range h.rec.State().Tokens.All() {
		if token.Name == "ci" && token.Revoked.IsZero() {
			live++
		}
	}
	h.tokens["ci"] = made.Secret
	if _, err := h.as("ci").Revisions(t.Context()); err != nil || live != 1 {
		t.Errorf("%d live tokens, %v", live, err)
	}
}

func TestCertificatesAreRevokedThroughTheAPI(t *testing.T) {
	h := newFixture(t)
	admin := h.as(state.Admin)
	if err := admin.RevokeCertificate(t.Context(),
		wire.Revocation{Serial: "3F:9A", Name: "alice", Role: "operator"}); err != nil {
		t.Fatal(err)
	}
	if !h.rec.State().CertificateRevoked("3f9a") {
		t.Error("it isn't in the record")
	}
	list, err := admin.RevokedCertificates(t.Context())
	if err != nil || len(list.Certificates) != 1 || list.Certificates[0].Serial != "3f9a" ||
		list.Certificates[0].By == "" {
		t.Errorf("%+v, %v", list, err)
	}
	if lines := h.noted("certificate"); len(lines) != 1 || !strings.Contains(lines[0], "operator alice") {
		t.Errorf("the history has %q", lines)
	}
	if err := admin.RevokeCertificate(t.Context(),
		wire.Revocation{Serial: "alice"}); api.AsError(err).Code != wire.CodeInvalid {
		t.Errorf("no serial number: %v", err)
	}
}

func TestSettingsThroughTheAPI(t *testing.T) {
	h := newFixture(t)
	want := wire.Settings{AutoApply: "none", CapCount: 3, CapPercent: 10, Drift: map[string]string{"stopped": "report"}}
	if err := h.as(state.Admin).SetSettings(t.Context(), want); err != nil {
		t.Fatal(err)
	}
	got, err := h.as(state.Viewer).Settings(t.Context())
	if diff := cmp.Diff(&want, got); err != nil || diff != "" {
		t.Errorf("%v\n%s", err, diff)
	}
	if err := h.as(state.Admin).SetSettings(t.Context(),
		wire.Settings{AutoApply: "some"}); api.AsError(err).Code != wire.CodeInvalid {
		t.Errorf("nonsense: %v", err)
	}
	if err := h.as(state.Admin).SetSettings(t.Context(), wire.Settings{CapCount: 4}); err != nil {
		t.Fatal(err)
	}
	want.CapCount, want.CapPercent = 4, 0
	if got, err = h.as(state.Viewer).Settings(t.Context()); err != nil || cmp.Diff(&want, got) != "" {
		t.Errorf("a new cap changes what isn't named: %v\n%s", err, cmp.Diff(&want, got))
	}
	mine, yours := wire.Settings{AutoApply: "safe", CapCount: 3}, wire.Settings{AutoApply: "none", CapCount: 4}
	if err := h.as(state.Admin).ReplaceSettings(t.Context(), want, mine); err != nil {
		t.Fatal(err)
	}
	if err := h.as(state.Admin).ReplaceSettings(t.Context(), want, yours); api.AsError(err).Code != wire.CodeStale {
		t.Errorf("of two who change the same settings the second hears %v", err)
	}
	if got, err = h.as(state.Viewer).Settings(t.Context()); err != nil || got.AutoApply != "safe" {
		t.Errorf("%+v, %v", got, err)
	}
}
