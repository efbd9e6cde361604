package extscheduler

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/planner/external"
)

func acceptAll(w http.ResponseWriter, r *http.Request) {
	var call external.Call
	var answers []external.Answer
	if json.NewDecoder(r.Body).Decode(&call) != nil || len(call.Requests) > maxQuestions {
		http.Error(w, "bad call", http.StatusBadRequest)
		return
	}
	for _, q := range call.Requests {
		answers = append(answers, external.Answer{ID: q.ID})
	}
	_ = json.NewEncoder(w).Encode(map[string]any{"answers": answers})
}

// settleWith has a planner with that many questions, of which it finds perRound at a time, consult a handler.
func settleWith(
	t *testing.T, h http.HandlerFunc, timeout time.Duration, questions, perRound int,
) (last external.Answers) {
	server := httptest.NewServer(h)
	defer server.Close()
	settle(t.Context(), external.Answers{}, func(answers external.Answers) *external.Call {
		if last = answers; answers.Failure != "" || len(answers.Given) == questions {
			return nil
		}
		call := &external.Call{URL: server.URL, Timeout: timeout}
		for n := range perRound {
			call.Requests = append(call.Requests, external.Question{ID: fmt.Sprint(len(answers.Given) + n)})
		}
		return call
	})
	return last
}

func TestQuestionsInPartsAndRounds(t *testing.T) {
	if got := settleWith(t, acceptAll, time.Minute, 300, 150); len(got.Given) != 300 || got.Failure != "" {
		t.Errorf("%d answers; %s", len(got.Given), got.Failure)
	}
	if got := settleWith(t, acceptAll, time.Minute, 100, 1); !strings.Contains(got.Failure, "new questions 16 times") {
		t.Errorf("%d answers; %s", len(got.Given), got.Failure)
	}
}

func TestFailures(t *testing.T) {
	for want, handler := range map[string]http.HandlerFunc{
		"status 500: no [2J meter": func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "no\x1b[2J\nmeter", 500)
		},
		"status 307": func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/other" {
				acceptAll(w, r)
				return
			}
			http.Redirect(w, r, "/other", http.StatusTemporaryRedirect)
		},
		"can't be reached": func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"broke off":        func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Content-Length", "9") },
		"larger than 32": func(w http.ResponseWriter, _ *http.Request) {
			_, _ = w.Write(make([]byte, maxReplyBytes+1))
		},
		"no answer for": func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "{}") },
	} {
		if got := settleWith(t, handler, time.Minute, 1, 1); !strings.Contains(got.Failure, want) {
			t.Errorf("%q, want %q", got.Failure, want)
		}
	}
}

func TestTimeLimit(t *testing.T) {
	hang := func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
	}
	if got := settleWith(t, hang, 20*time.Millisecond, 1, 1); !strings.Contains(got.Failure, "within 20ms") {
		t.Error(got.Failure)
	}
}

func TestMemoryIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Memory
		has := func(base uint64) bool { return len(m.Recall(PlanID{Base: base}).Given) > 0 }
		for base := range uint64(maxPlans + 1) {
			m.Keep(PlanID{Base: base}, external.Answers{Given: make([]external.Answer, 1), Failure: "passed"})
		}
		if has(0) || !has(1) || m.Recall(PlanID{Base: 1}).Failure != "" {
			t.Error("the oldest plan or a failure is kept, or the next one isn't")
		}
		m.Keep(PlanID{Base: 0}, external.Answers{Given: make([]external.Answer, maxSize+1)})
		if !has(0) || has(maxPlans) {
			t.Error("a large plan must displace the others")
		}
		time.Sleep(maxAge + time.Second)
		if has(0) {
			t.Error("old answers are recalled")
		}
	})
}
