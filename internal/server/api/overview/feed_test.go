package overview

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
)

// A client that skips any number of versions ends up with the server's rows.
func TestChangesAddUp(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	v, cursor, have := NewFeed(nil).current, "", map[string]string{}
	for range 500 {
		full, want := &wire.Overview{}, map[string]string{}
		for _, n := range random.Perm(8)[:6] {
			row := wire.InstanceRow{Address: fmt.Sprint(n), State: fmt.Sprint(random.IntN(2))}
			full.Instances, want[row.Address] = append(full.Instances, row), row.State
		}
		if v = v.next(full); random.IntN(3) > 0 {
			continue
		}
		got := v.Since(cursor)
		for _, row := range got.Instances {
			have[row.Address] = row.State
		}
		for _, address := range got.Removed {
			delete(have, address)
		}
		if !maps.Equal(have, want) || got.Full != (cursor == "") {
			t.Fatalf("have %v, want %v, after %+v", have, want, got)
		}
		cursor = got.Cursor
	}
	for _, foreign := range []string{"1", "other-1", v.series + "9999"} {
		if !v.Since(foreign).Full {
			t.Errorf("cursor %q was accepted", foreign)
		}
	}
}

func TestManyRemovalsStartANewSeries(t *testing.T) {
	many := &wire.Overview{}
	for n := range maxRemoved + 1 {
		many.Instances = append(many.Instances, wire.InstanceRow{Address: fmt.Sprint(n)})
	}
	before := NewFeed(nil).current.next(many)
	if after := before.next(&wire.Overview{}); len(after.removed) > 0 || !after.Since(before.Cursor()).Full {
		t.Errorf("%d removals are remembered, in series %s", len(after.removed), after.series)
	}
}

func TestClientsShareOneBuild(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		builds := 0
		f := NewFeed(func() *wire.Overview { builds++; return &wire.Overview{Hosts: make([]wire.Host, 1)} })
		cursor := f.Current(1, "").Cursor()
		f.Current(1, "")
		if f.Current(2, cursor); builds != 1 {
			t.Errorf("%d builds for three clients", builds)
		}
		if f.Current(2, ""); builds != 2 {
			t.Error("a new client got a version from before its request")
		}
		time.Sleep(maxReuse)
		if now := f.Current(2, cursor).Cursor(); builds != 3 || now != cursor {
			t.Errorf("%d builds, and without a change the cursor went from %s to %s", builds, cursor, now)
		}
	})
}

func TestWorkCountsUnfinishedRequests(t *testing.T) {
	var st state.State
	for n, phase := range []state.Phase{state.Done, state.Running, state.Pending, state.Pending, state.Failed} {
		st.Operations = st.Operations.With(fmt.Sprint(n), &state.Operation{Request: "drain", Phase: phase})
	}
	st.Operations = st.Operations.With("old", &state.Operation{Request: "old", Phase: state.Done})
	want := wire.Work{Request: "drain", Total: 5, Pending: 2, Running: 1, Done: 1, Failed: 1}
	if got := summarizeWork(st); len(got) != 1 || got[0] != want {
		t.Errorf("%+v", got)
	}
}
