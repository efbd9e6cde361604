package cluster

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/cluster/state"
)

func TestAFollowerRecordsTheUseOfTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := inMemory(t)
		defer g.close()
		leader := g.bootstrap("a", "b", "c")
		g.waitUntil("the newest level", func() bool { return leader.State().Level == state.Level })
		create := &state.CreateToken{ID: "ci", Role: state.Viewer, Hash: make([]byte, 32)}
		if r, err := leader.Propose(t.Context(), state.Command{CreateToken: create}); err != nil || r.Refused != nil {
			t.Fatal(err, r.Refused)
		}
		archived, followers := leader.State(), g.others(id(leader))
		var ids []string
		for i := range 10_000 { // more than one message holds
			ids = append(ids, fmt.Sprintf("%012x", i))
		}
		if err := g.node(followers[0]).UseTokens(t.Context(), append(ids, "ci")); err != nil {
			t.Fatal(err)
		}
		used := func(st state.State) bool {
			token, ok := st.Tokens.Get("ci")
			return ok && !token.Used.IsZero()
		}
		g.kill(id(leader))
		g.waitUntil("the third member knows of the use", func() bool { return used(g.node(followers[1]).State()) })
		if restored, err := prepareRestored(archived, new(g.node(followers[1]).State())); err != nil ||
			!used(restored) {
			t.Errorf("a restore forgets the use (%v)", err)
		}
	})
}
