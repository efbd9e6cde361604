package phrase

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestWording(t *testing.T) {
	abc := []string{"a", "b", "c"}
	for i, c := range []struct{ got, want string }{
		{Count(0, "host", "hosts"), "0 hosts"},
		{Count(1, "host", "hosts"), "1 host"},
		{List(abc, 3), "a, b, c"},
		{List(abc, 2), "a, b and 1 more"},
		{Truncate("abc", 3), "abc"},
		{Truncate("aéb", 2), "a..."},
		{Join(nil, "or"), ""},
		{Join(abc[:1], "or"), "a"},
		{Join(abc, "or"), "a, b or c"},
		{Exact(1500, "MiB", "GiB"), "1500MiB"},
		{Exact(1<<20, "MiB", "GiB"), "1024GiB"},
		{Exact(1<<20, "MiB", "GiB", "TiB"), "1TiB"},
		{Size(200 << 10), "200 GiB"},
		{Bytes(512), "512 B"},
		{Bytes(1<<30 - 1), "1.0 GiB"},
		{Bytes(1 << 30), "1 GiB"},
		{Bytes(12800 << 10), "12 MiB"},
		{RoughBytes(1), "1 KiB"},
		{RoughBytes(1<<30 - 1), "1 GiB"},
		{RoughBytes(2577 << 20), "2.5 GiB"},
		{RoughBytes(12800 << 10), "13 MiB"},
		{RoughBytes(40 << 40), "40 TiB"},
		{Duration(24 * time.Hour), "24h"},
		{Duration(time.Hour + 10*time.Second), "1h0m10s"},
		{Seconds(99), "99 s"},
		{Seconds(180), "3 min"},
		{Seconds(9000), "2.5 h"},
	} {
		if c.got != c.want {
			t.Errorf("case %d: got %q, want %q", i, c.got, c.want)
		}
	}
}

func TestAbridgeLeavesItsArgumentAlone(t *testing.T) {
	items := []string{"a", "b", "c"}
	for most, want := range map[int]string{1: "a|2 more", 2: "a|b|1 more", 3: "a|b|c"} {
		if got := strings.Join(Abridge(items, most, "%d more"), "|"); got != want {
			t.Errorf("with %d at most: got %q, want %q", most, got, want)
		}
	}
	if !slices.Equal(items, []string{"a", "b", "c"}) {
		t.Errorf("the items became %q", items)
	}
}

func TestNearestIsTheFirstWithTheFewestTypos(t *testing.T) {
	names := []string{"kvm10", "kvm1", "kvm2"}
	for word, want := range map[string]string{"kvm3": "kvm1", "kvm2": "kvm2", "kv": "kvm1", "k": ""} {
		got, found := Nearest(names, 2, func(name string) int { return Typos(word, name) })
		if got != want || found != (want != "") {
			t.Errorf("%s: got %q and %v, want %q", word, got, found, want)
		}
	}
}
