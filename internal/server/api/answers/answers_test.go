package answers

import (
	"net/url"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

func TestIsNews(t *testing.T) {
	a, b := SumOf("a"), SumOf("b")
	for name, c := range map[string]struct {
		given  []Sum // at index 5
		index  uint64
		answer Sum
		want   bool
	}{
		"the same later":           {[]Sum{a}, 9, a, false},
		"another later":            {[]Sum{a}, 9, b, true},
		"another observation":      {[]Sum{a}, 5, b, true},
		"a member that lags":       {[]Sum{a}, 4, b, false},
		"forgotten":                {nil, 9, a, true},
		"forgotten, but no later":  {nil, 5, a, false},
		"either of two, later":     {[]Sum{a, b}, 9, b, true},
		"either of two, not later": {[]Sum{a, b}, 5, b, false},
	} {
		var m Memory
		for _, sum := range c.given {
			m.Watch("alice", &url.URL{Path: "/v1/hosts", RawQuery: "zone=a"}, 0).Deliver(5, sum)
		}
		m.Watch("bob", &url.URL{Path: "/v1/hosts", RawQuery: "zone=a"}, 0).Deliver(5, SumOf("bob's"))
		m.Watch("alice", &url.URL{Path: "/v1/hosts", RawQuery: "zone=b"}, 0).Deliver(5, SumOf("zone b"))
		w := m.Watch("alice", &url.URL{Path: "/v1/hosts", RawQuery: "index=5&wait=1s&zone=a"}, 5)
		if got := w.IsNews(c.index, c.answer); got != c.want {
			t.Errorf("%s: news is %v", name, got)
		}
	}
}

func TestMemoryIsBounded(t *testing.T) {
	var m Memory
	w := m.Watch("alice", &url.URL{}, 0)
	for index := range uint64(5 * generation) {
		w.Deliver(index, Sum{})
	}
	if n := len(m.newer) + len(m.older); n < generation || n > 2*generation {
		t.Errorf("%d answers are kept", n)
	}
}

func TestClocksAreNoNews(t *testing.T) {
	sum := func(h wire.Host) Sum { return SumOf(wire.Hosts{Hosts: []wire.Host{h}}) }
	busy := wire.Host{State: "up", LastSeen: time.Unix(1, 0), VCPUs: wire.Use{Load: new(1.5)}}
	if sum(busy) != sum(wire.Host{State: "up"}) || sum(busy) == sum(wire.Host{State: "unreachable"}) {
		t.Error("want the state to count, and neither the load nor the time")
	}
}
