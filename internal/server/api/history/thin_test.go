package history

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
)

func TestThin(t *testing.T) {
	classes := map[rune]state.Routine{'.': state.Uneventful, '!': state.Notable}
	for _, tc := range []struct {
		all     string // A letter is what a person did.
		limit   int
		want    string
		omitted int
		more    bool
	}{
		{"a.b", 6, "a.b", 0, false},
		{"abc..........", 6, "abc...", 7, false},
		{"a!!!!!bc.....", 6, "!!bc..", 3, true},
		{"a!...........", 3, "a!.", 10, false},
		{".....abcd", 3, "bcd", 0, true},
		{"a.", 1, ".", 0, true},
	} {
		var all []*state.Event
		for _, r := range tc.all {
			all = append(all, &state.Event{Message: string(r), Routine: classes[r]})
		}
		kept, omitted, more := Thin(all, tc.limit)
		got := ""
		for _, e := range kept {
			got += e.Message
		}
		if got != tc.want || omitted != tc.omitted || more != tc.more {
			t.Errorf("%d of %s: got %s, %d omitted, more: %t", tc.limit, tc.all, got, omitted, more)
		}
	}
}
