package cluster

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestWhoWasAwayIsBehind checks that a restarted or partitioned member counts as behind until it has the entries it
// missed. It can't know that it is behind before it hears from a leader.
func TestWhoWasAwayIsBehind(t *testing.T) {
	for name, away := range map[string]struct {
		begin func(g *testCluster, id string)
		end   func(g *testCluster, id string)
	}{
		"ended": {(*testCluster).kill, func(g *testCluster, id string) { g.start(id) }},
		"cut off": {
			func(g *testCluster, id string) { g.network.Isolate(g.members[id].address) },
			func(g *testCluster, _ string) { g.network.Heal() },
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				g := inMemory(t)
				g.dir = dir
				g.bootstrap("a", "b", "c")
				// It can catch up between two looks, which proves nothing. It then goes away again.
				for try, seen := 1, false; !seen; try++ {
					if try > 10 {
						t.Fatal("it never was seen behind")
					}
					leader := g.leader()
					absent := g.others(id(leader))[0]
					g.waitUntil("all are abreast", func() bool { return !g.node(absent).Behind() && !leader.Behind() })
					away.begin(g, absent)
					propose(t, leader, inventory(1))
					missed := leader.State().Index
					time.Sleep(time.Minute) // raft backs off
					if n := g.node(absent); n != nil && n.Behind() {
						t.Error("it hears nobody, and is called behind")
					}
					away.end(g, absent)
					back := g.node(absent)
					g.waitUntil("it is abreast", func() bool {
						_, leader := back.Leader()
						behind, has := back.Behind(), back.State().Index
						seen = seen || behind
						if leader != "" && !behind && has < missed {
							t.Fatalf("with entry %d of %d and a leader it isn't called behind", has, missed)
						}
						return has >= missed && !behind
					})
				}
			})
		})
	}
}

// TestWhoComesBackAloneIsBehindNobody: a member that hears no leader for a while serves the state it has.
func TestWhoComesBackAloneIsBehindNobody(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		g := inMemory(t)
		g.dir = dir
		g.bootstrap("a", "b", "c")
		for _, id := range g.order {
			g.kill(id)
		}
		alone := g.start("a")
		if !alone.Behind() {
			t.Error("a member that has just begun can't know yet")
		}
		time.Sleep(2 * alone.member.unhealthyAfter)
		if alone.Behind() {
			t.Error("it hears nobody, and is called behind")
		}
	})
}

// TestWhoWasStoppedIsBehind: a suspended process or machine may hear from the leader before it notices that it was
// suspended.
func TestWhoWasStoppedIsBehind(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		g := inMemory(t)
		g.dir = dir
		leader := g.bootstrap("a", "b", "c")
		stopped := g.node(g.others(id(leader))[0])
		g.waitUntil("it is abreast", func() bool { return !stopped.Behind() })
		stopped.member.updateCatchUpIndex(time.Now().Add(-time.Minute))
		if !stopped.Behind() {
			t.Error("it did nothing for a minute, and isn't called behind")
		}
		g.waitUntil("it is abreast again", func() bool { return !stopped.Behind() })
	})
}
