package api

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
)

type tripper func(*http.Request) (*http.Response, error)

func (f tripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// TestForwardedNoteIsWhole: whose console was opened is told too.
func TestForwardedNoteIsWhole(t *testing.T) {
	var got wire.Note
	h := &Handler{Ports: Ports{
		Leader: func() (string, bool) { return "alpha:8440", false },
		Forward: tripper(func(r *http.Request) (*http.Response, error) {
			w := httptest.NewRecorder()
			return w.Result(), json.NewDecoder(r.Body).Decode(&got)
		}),
	}}
	n := &state.Note{
		Kind: "console", Address: "instance.web", Message: "console opened", By: "ops", Request: "q", From: "192.0.2.1",
	}
	if err := h.sendNoteToLeader(t.Context(), n); err != nil {
		t.Fatal(err)
	}
	want := wire.Note{
		Kind: "console", Address: "instance.web", Message: "console opened", By: "ops", Request: "q", From: "192.0.2.1",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// handlerLeadingFrom is a handler of a member that leads from some time on.
func handlerLeadingFrom(led time.Time) (h *Handler, history func() []string, log *bytes.Buffer) {
	rec, log := cluster.NewMemory(state.Sim), &bytes.Buffer{}
	h = New(Ports{
		Planner: recordOnlyPlanner{Memory: rec}, Record: rec, Log: slog.New(slog.NewTextHandler(log, nil)),
		Leader: func() (string, bool) { return "", !time.Now().Before(led) },
	})
	return h, func() (lines []string) {
		for _, e := range rec.State().History.All() {
			if e.Kind == "member" || e.Kind == "login" {
				lines = append(lines, e.By+": "+e.Message)
			}
		}
		return lines
	}, log
}

// asAlice is the context of a request of hers.
func asAlice(t *testing.T) context.Context {
	return context.WithValue(t.Context(), callKey{}, &call{caller: auth.Caller{Kind: auth.Certificate, Name: "alice"}})
}

// TestNotesOutliveAnElection: who removed a member is in the history as soon as there is a leader again, however long
// that takes, in order. The caller doesn't wait so long, but a server that ends does.
func TestNotesOutliveAnElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		h, history, _ := handlerLeadingFrom(begun.Add(time.Hour))
		ctx, cancel := context.WithCancel(asAlice(t))
		h.audit(ctx, state.Note{Kind: "member", Message: "member beta removed"})
		cancel() // the caller has an answer, and hangs up
		if waited := time.Since(begun); waited > maxNoteWait {
			t.Errorf("the caller waited %v", waited)
		}
		at := time.Now()
		h.audit(asAlice(t), state.Note{Kind: "member", Message: "member gamma removed"})
		h.Close(t.Context())
		want := []string{
			"certificate alice: member beta removed, at " + begun.UTC().Format(time.RFC3339),
			"certificate alice: member gamma removed, at " + at.UTC().Format(time.RFC3339),
		}
		if diff := cmp.Diff(want, history()); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
		if took := time.Since(begun); took > time.Hour+time.Minute {
			t.Errorf("it took %v", took)
		}
		h.audit(asAlice(t), state.Note{Kind: "member", Message: "member delta removed"})
		if got := history(); got[len(got)-1] != "certificate alice: member delta removed" {
			t.Errorf("while there is a leader: %q", got)
		}
	})
}

// TestNotesThatNobodyTakes are given up when the server has no more time, and are in the log then.
func TestNotesThatNobodyTakes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, history, log := handlerLeadingFrom(time.Now().Add(time.Hour))
		h.audit(asAlice(t), state.Note{Kind: "member", Message: "member beta removed"})
		begun := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		h.Close(ctx)
		if took := time.Since(begun); took != time.Second || len(history()) > 0 {
			t.Errorf("after %v: %q", took, history())
		}
		if text := log.String(); !strings.Contains(text, `level=WARN msg="not written into the history"`) ||
			!strings.Contains(text, "member beta removed") {
			t.Error(text)
		}
	})
}

// TestFailedLoginsPushNothingOut: they have little room, and others theirs beside it.
func TestFailedLoginsPushNothingOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, history, _ := handlerLeadingFrom(time.Now().Add(time.Hour))
		for i := range 2 * maxBackgroundNotes {
			h.auditFailedLogins(fmt.Sprint("10.0.0.", i), "wrong", 1)
		}
		h.audit(asAlice(t), state.Note{Kind: "member", Message: "member beta removed"})
		h.Close(t.Context())
		got := history()
		if last := got[len(got)-1]; len(got) != maxBackgroundNotes+1 ||
			!strings.HasPrefix(last, "certificate alice: member beta removed") {
			t.Errorf("%d lines, the last is %q", len(got), last)
		}
	})
}
