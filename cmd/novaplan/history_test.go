package main

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/server/api/history"
	"github.com/novaplan/novaplan/spec"
)

// TestHistoryFollowsRenames: the history excludes other instances that had the same address earlier or later.
func TestHistoryFollowsRenames(t *testing.T) {
	at := func(hour int) time.Time { return time.Date(2026, 12, 1, hour, 0, 0, 0, time.UTC) }
	h := wire.History{
		Renames: []wire.Rename{
			{At: at(2), From: "instance.a", To: "instance.b"},
			{At: at(4), From: "instance.b", To: "instance.c"},
			{At: at(6), From: "instance.one", To: "instance.many[0]"},
			{At: at(8), From: "host.old", To: "host.new"},
		},
		Events: []wire.HistoryEvent{
			{Seq: 1, At: at(1), Address: "instance.a"},
			{Seq: 2, At: at(3), Address: "instance.a"}, // a different instance
			{Seq: 3, At: at(3), Address: "instance.b"},
			{Seq: 4, At: at(5), Address: "instance.b"}, // a different instance
			{Seq: 5, At: at(5), Address: "instance.c"},
			{Seq: 6, At: at(5), Address: "instance.one"},
			{Seq: 7, At: at(7), Address: "instance.many[0]"},
			{Seq: 8, At: at(7), Address: `host.old["x"]`},
		},
	}
	for about, want := range map[spec.Address][]uint64{
		"instance.c": {1, 3, 5}, "instance.b": {1, 3, 4}, "instance.a": {1, 2},
		"instance.many[0]": {6, 7}, "instance.many": {6, 7}, `host.new["x"]`: {8}, "": {1, 2, 3, 4, 5, 6, 7, 8},
	} {
		some := h
		some.Events = append([]wire.HistoryEvent{}, h.Events...)
		var got []uint64
		for _, e := range history.Filter(&some, about) {
			got = append(got, e.Seq)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%q: %v, want %v", about, got, want)
		}
	}
}

// TestFollowedEventsAreAttributed: events name the user who approved their operation, and progress is printed only
// once.
func TestFollowedEventsAreAttributed(t *testing.T) {
	var out strings.Builder
	l := &eventPrinter{
		out: &out, approvals: history.Attribute([]wire.HistoryEvent{{Seq: 1, Request: "r", By: "alice"}}),
		lastStep: map[string]string{},
	}
	step := wire.Event{Operation: &wire.Operation{ID: "1", Instance: "instance.db"}, Step: "reading"}
	if err := errors.Join(l.printStep(step), l.printStep(step),
		l.printNew(wire.HistoryEvent{Seq: 2, Request: "r", Message: "done"})); err != nil {
		t.Fatal(err)
	}
	if said := out.String(); strings.Count(said, "reading") != 1 || !strings.Contains(said, "done  by alice") {
		t.Errorf("it says:\n%s", said)
	}
}
