package cluster

import (
	"bytes"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestMemberIsHealthyWhenItHasCaughtUp: a member that returns after a long absence hears the leader at once, but raft's
// backoff delays the missed entries by up to ten seconds.
func TestMemberIsHealthyWhenItHasCaughtUp(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		g := inMemory(t)
		g.dir = dir
		leader := g.bootstrap("a", "b", "c")
		absent := g.others(id(leader))[0]
		g.kill(absent)
		propose(t, leader, inventory(1))
		missed := leader.State().Index
		time.Sleep(time.Minute)
		back := g.start(absent)
		g.waitUntil("it is healthy", func() bool {
			known, err := leader.Members(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			has := back.raft.LastIndex()
			for _, m := range known {
				if m.ID == absent && m.Healthy && has < missed {
					t.Fatalf("%s is called healthy with %d of %d entries", absent, has, missed)
				}
				if m.ID == absent && m.Healthy {
					return true
				}
			}
			return false
		})
	})
}

// sharedText is a log that is read while it is written.
type sharedText struct {
	mu   sync.Mutex
	text bytes.Buffer
}

// Write appends to the log.
func (s *sharedText) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(p)
}

func (s *sharedText) has(part string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Contains(s.text.String(), part)
}

// TestWhoNeverAnsweredIsNamed: a cluster that can't bootstrap names the members it is waiting for.
func TestWhoNeverAnsweredIsNamed(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	t.Parallel()
	withCluster(t, func(t *testing.T, g *testCluster) {
		var log sharedText
		g.options = func(o *Options) { o.Logger = slog.New(slog.NewTextHandler(&log, nil)) }
		g.expect = 2
		silent := g.member("b")
		silent.port.stop()
		g.start("a")
		g.waitUntil("the log names b", func() bool {
			return log.has(`msg="a member doesn't answer" address=` + silent.address)
		})
	})
}
