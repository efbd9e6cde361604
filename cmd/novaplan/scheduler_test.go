package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/novaplan/novaplan/planner/external"
)

// externalScheduler serves as one, and puts its URL into a variable: scheduler VARIABLE FILE. It accepts the host that
// FILE names at the time of a call, and fails if there is no such file.
func externalScheduler(ts *testscript.TestScript, _ bool, args []string) {
	file := ts.MkAbs(args[1])
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var call external.Call
		accepted, err := os.ReadFile(file)
		if err != nil || json.NewDecoder(r.Body).Decode(&call) != nil {
			http.Error(w, "out of order", http.StatusInternalServerError)
			return
		}
		reject := map[string]string{}
		for _, h := range call.Candidates {
			reject[h.Name] = "too hot"
		}
		delete(reject, strings.TrimSpace(string(accepted)))
		var answers []external.Answer
		for _, q := range call.Requests {
			answers = append(answers, external.Answer{ID: q.ID, Reject: reject})
		}
		_ = json.NewEncoder(w).Encode(map[string]any{"answers": answers})
	}))
	ts.Defer(server.Close)
	ts.Setenv(args[0], server.URL)
}
