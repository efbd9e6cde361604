package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// writePeers writes the peers file, as an operator does after losing a majority.
func (g *testCluster) writePeers(id, content string) {
	g.t.Helper()
	if err := os.WriteFile(filepath.Join(g.members[id].dir, "raft", "peers.json"), []byte(content), 0o600); err != nil {
		g.t.Fatal(err)
	}
}

func TestRecoverByPeersFile(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	t.Parallel()
	withCluster(t, func(t *testing.T, g *testCluster) {
		leader := g.bootstrap("a", "b", "c")
		for i := range 10 {
			propose(t, leader, inventory(i))
		}
		g.awaitSameState("a", "b", "c")
		want := leader.State()
		for _, id := range []string{"a", "b", "c"} {
			g.kill(id)
		}
		g.writePeers("a", fmt.Sprintf(`[{"id": "a", "address": %q}]`, g.members["a"].address))
		g.start("a")
		alone := g.leader()
		if got := alone.State(); state.Digest(got) != state.Digest(want) {
			t.Errorf("entry %d after recovery, %d before", got.Index, want.Index)
		}
		propose(t, alone, inventory(20))
		if _, err := os.Stat(filepath.Join(g.members["a"].dir, "raft", "peers.recovered.json")); err != nil {
			t.Error(err)
		}
		for _, id := range []string{"b", "c"} { // they come back empty
			if err := os.RemoveAll(g.members[id].dir); err != nil {
				t.Fatal(err)
			}
			g.start(id)
		}
		g.waitUntil("all vote again", func() bool { return isVoter(alone, "b") && isVoter(alone, "c") })
		g.awaitSameState("a", "b", "c")
		g.leave("a")
		g.start("a")
		g.awaitSameState("a", "b", "c")
	})
}

func TestBadPeersFile(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	t.Parallel()
	withCluster(t, func(t *testing.T, g *testCluster) {
		g.bootstrap("a")
		g.kill("a")
		g.writePeers("a", `["127.0.0.1:1"]`)
		if _, err := g.open("a"); err == nil || !strings.Contains(err.Error(), "peers.json") {
			t.Errorf("got %v", err)
		}
		g.writePeers("a", `[]`)
		if _, err := g.open("a"); err == nil || !strings.Contains(err.Error(), "peers.json") {
			t.Errorf("got %v", err)
		}
	})
}

func TestNoRecoveryUnderARunningMember(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	t.Parallel()
	withCluster(t, func(t *testing.T, g *testCluster) {
		n := g.bootstrap("a")
		g.writePeers("a", fmt.Sprintf(`[{"id": "a", "address": %q}]`, g.members["a"].address))
		var locked *LockedError
		if _, err := Open(t.Context(), g.members["a"].dir, n.opts); !errors.As(err, &locked) {
			t.Errorf("got %v", err)
		}
		if _, err := os.Stat(filepath.Join(g.members["a"].dir, "raft", "peers.json")); err != nil {
			t.Error("the file was used")
		}
	})
}

// TestLostLogIsNoReasonForASecondCluster: a server still configured with its initial archive must not bootstrap again
// after losing its log, because the other members still exist.
func TestLostLogIsNoReasonForASecondCluster(t *testing.T) {
	t.Parallel()
	dir, _ := writeRecord(t, 3)
	n := open(t, dir, Options{})
	path := filepath.Join(t.TempDir(), "archive")
	saveTo(t, n, path)
	g := inMemory(t)
	g.options = func(o *Options) { o.Mode, o.Membership.Restore = "", path }
	g.expect = 1
	g.start("a")
	g.leader()
	g.waitUntil("it is noted that there is a log", func() bool {
		who, err := g.node("a").dir.readIdentity()
		return err == nil && who.Begun
	})
	before, err := folder(g.members["a"].dir).readIdentity()
	if err != nil {
		t.Fatal(err)
	}
	g.kill("a")
	if err := os.RemoveAll(filepath.Join(g.members["a"].dir, "raft")); err != nil {
		t.Fatal(err)
	}
	if _, err := g.open("a"); err == nil || !strings.Contains(err.Error(), "second cluster") {
		t.Errorf("it began again: %v", err)
	}
	after, err := folder(g.members["a"].dir).readIdentity()
	if err != nil || *after != *before {
		t.Errorf("its identity is %+v, %v; was %+v", after, err, before)
	}
	g.options = nil
	g.start("a") // without the archive it waits for the others
}
