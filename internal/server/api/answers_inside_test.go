package api

import (
	"net/url"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

func TestIsNews(t *testing.T) {
	a, b := sumOfAnswer("a"), sumOfAnswer("b")
	for name, c := range map[string]struct {
		given  []answerSum // at index 5
		index  uint64
		answer answerSum
		want   bool
	}{
		"the same later":           {[]answerSum{a}, 9, a, false},
		"another later":            {[]answerSum{a}, 9, b, true},
		"another observation":      {[]answerSum{a}, 5, b, true},
		"a member that lags":       {[]answerSum{a}, 4, b, false},
		"forgotten":                {nil, 9, a, true},
		"forgotten, but no later":  {nil, 5, a, false},
		"either of two, later":     {[]answerSum{a, b}, 9, b, true},
		"either of two, not later": {[]answerSum{a, b}, 5, b, false},
	} {
		var m answerMemory
		for _, sum := range c.given {
			m.Watch("alice", &url.URL{Path: "/v1/hosts", RawQuery: "zone=a"}, 0).Deliver(5, sum)
		}
		m.Watch("bob", &url.URL{Path: "/v1/hosts", RawQuery: "zone=a"}, 0).Deliver(5, sumOfAnswer("bob's"))
		m.Watch("alice", &url.URL{Path: "/v1/hosts", RawQuery: "zone=b"}, 0).Deliver(5, sumOfAnswer("zone b"))
		w := m.Watch("alice", &url.URL{Path: "/v1/hosts", RawQuery: "index=5&wait=1s&zone=a"}, 5)
		if got := w.IsNews(c.index, c.answer); got != c.want {
			t.Errorf("%s: news is %v", name, got)
		}
	}
}

func TestMemoryIsBounded(t *testing.T) {
	var m answerMemory
	w := m.Watch("alice", &url.URL{}, 0)
	for index := range uint64(5 * answersPerGeneration) {
		w.Deliver(index, answerSum{})
	}
	if n := len(m.newer) + len(m.older); n < answersPerGeneration || n > 2*answersPerGeneration {
		t.Errorf("%d answers are kept", n)
	}
}

func TestClocksAreNoNews(t *testing.T) {
	sum := func(h wire.Host) answerSum { return sumOfAnswer(wire.Hosts{Hosts: []wire.Host{h}}) }
	busy := wire.Host{State: "up", LastSeen: time.Unix(1, 0), VCPUs: wire.Use{Load: new(1.5)}}
	if sum(busy) != sum(wire.Host{State: "up"}) || sum(busy) == sum(wire.Host{State: "unreachable"}) {
		t.Error("want the state to count, and neither the load nor the time")
	}
}
