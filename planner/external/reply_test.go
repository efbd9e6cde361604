package external

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/expr"
)

var call = &Call{
	Requests:   []Question{{ID: "q", Request: expr.Request{Block: "instance.db"}}},
	Candidates: []expr.Candidate{{Name: "a"}, {Name: "b"}},
}

// replies maps a body to a part of its answers or of its error.
var replies = map[string]string{
	`{"answers": [{"id": "q"}]}`: "[{q map[] map[]}]",
	`{"answers": [{"id": "q", "reject": {"a": "hot\u001b[2J\n"}, "weights": {"b": -1.5}}]}`: "[a:hot [2J] map[b:-1.5]",

	``:                           "isn't JSON",
	`<html>`:                     "isn't JSON",
	`{"answers": []} {}`:         "goes on after",
	`{}`:                         "no answer for instance.db (id q)",
	`{"answers": [{"id": "x"}]}`: `the id "x", which wasn't asked`,

	`{"answers": [{"id": "q"}, {"id": "q"}]}`:             "twice for instance.db",
	`{"answers": [{"id": "q", "rejects": {}}]}`:           `unknown field "rejects"`,
	`{"answers": [{"id": "q", "reject": ["a"]}]}`:         `array at byte 36, which doesn't fit "answers.0.reject"`,
	`{"answers": [{"id": "q", "reject": {"c": "x"}}]}`:    `for instance.db it rejects "c", which is no candidate`,
	`{"answers": [{"id": "q", "reject": {"a": " "}}]}`:    "rejects host a without a reason",
	`{"answers": [{"id": "q", "reject": {"a": null}}]}`:   "rejects host a without a reason",
	`{"answers": [{"id": "q", "weights": {"c": 1}}]}`:     `weighs "c", which is no candidate`,
	`{"answers": [{"id": "q", "weights": {"a": null}}]}`:  "gives host a the weight null",
	`{"answers": [{"id": "q", "weights": {"a": 1e300}}]}`: "gives host a the weight 1e+300",
}

func TestReadReply(t *testing.T) {
	for body, want := range replies {
		if got := fmt.Sprint(call.ReadReply([]byte(body))); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", body, got, want)
		}
	}
}

func FuzzReadReply(f *testing.F) {
	for body := range replies {
		f.Add([]byte(body))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		answers, err := call.ReadReply(body)
		if err != nil {
			if strings.ContainsAny(err.Error(), "\x1b\n") {
				t.Errorf("unprintable error %q", err)
			}
			return
		}
		for host, why := range answers[0].Reject {
			if host != "a" && host != "b" || why == "" || why != Printable(why) {
				t.Errorf("%q is rejected: %q", host, why)
			}
		}
		for host, weight := range answers[0].Weights {
			if !(math.Abs(weight) <= spec.MaxRawWeight) {
				t.Errorf("%q weighs %g", host, weight)
			}
		}
	})
}

func TestWhatAnIDDependsOn(t *testing.T) {
	id := func(url string, r expr.Request, hosts ...expr.Candidate) string {
		return NewAudience(url, hosts).Ask(&r).ID
	}
	host := expr.Candidate{Name: "a"}
	plain := id("u", expr.Request{}, host)
	if id("u", expr.Request{Name: "n", Address: "a"}, expr.Candidate{Name: "a", UsedRAM: 1}) != plain {
		t.Error("an instance's name or a host's use makes another question")
	}
	for what, other := range map[string]string{
		"URL":    id("v", expr.Request{}, host),
		"size":   id("u", expr.Request{RAM: 1}, host),
		"host":   id("u", expr.Request{}, host, expr.Candidate{Name: "b"}),
		"labels": id("u", expr.Request{}, expr.Candidate{Name: "a", Labels: expr.Texts{"k": "v"}}),
	} {
		if other == plain {
			t.Errorf("an answer outlives another %s", what)
		}
	}
}
