package cluster

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/hashicorp/raft"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// disks are the faulty disks of a group, by member.
type disks struct {
	mu sync.Mutex
	by map[string]*faultyStorage
}

// faultyDisks gives every member of g a disk that can fail.
func faultyDisks(g *testCluster, more func(*Options)) *disks {
	d := &disks{by: map[string]*faultyStorage{}}
	g.options = func(o *Options) {
		id := o.Membership.ID
		o.wrapStorage = func(s storage) storage {
			d.mu.Lock()
			defer d.mu.Unlock()
			d.by[id] = &faultyStorage{storage: s}
			return d.by[id]
		}
		if more != nil {
			more(o)
		}
	}
	return d
}

func (d *disks) of(id string) *faultyStorage {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.by[id]
}

// TestHangingDiskOfTheLeader covers a leader that keeps its lease through heartbeats although it can't write. The
// watchdog ends it, and the others elect a new leader.
func TestHangingDiskOfTheLeader(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	t.Parallel()
	withCluster(t, func(t *testing.T, g *testCluster) {
		hung := make(chan error, 10)
		d := faultyDisks(g, func(o *Options) {
			o.Fatal = func(err error) { hung <- err }
		})
		leader := g.bootstrap("a", "b", "c")
		propose(t, leader, inventory(1))
		stuck := d.of(id(leader)).hang()
		outcome := make(chan error, 1)
		go func() {
			_, err := leader.Propose(t.Context(), inventory(2))
			outcome <- err
		}()
		if err := <-hung; !errors.Is(err, ErrDisk) {
			t.Errorf("the watchdog says %v", err)
		}
		// A real process would exit now. Close its port first, so that it sends nothing more.
		g.members[id(leader)].port.stop()
		g.waitUntil("another leads", func() bool {
			for _, o := range g.others(id(leader)) {
				if g.node(o).Term() > 0 {
					return true
				}
			}
			return false
		})
		close(stuck)
		<-outcome
		g.kill(id(leader))
		propose(t, g.leader(), inventory(3))
	})
}

func TestMemberWithAFullDiskTakesItselfOut(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	t.Parallel()
	for _, who := range []string{"leader", "follower"} {
		t.Run(who, func(t *testing.T) {
			withCluster(t, func(t *testing.T, g *testCluster) {
				d := faultyDisks(g, nil)
				leader := g.bootstrap("a", "b", "c")
				victim := leader
				if who == "follower" {
					victim = g.node(g.others(id(leader))[0])
				}
				full := error(&fs.PathError{Op: "write", Path: "x.wal", Err: syscall.ENOSPC})
				d.of(id(victim)).err.Store(&full)
				_, err := leader.Propose(t.Context(), inventory(2))
				if who == "follower" && err != nil || who == "leader" && !errors.Is(err, ErrDiskFull) {
					t.Errorf("propose: %v", err)
				}
				<-victim.Down()
				if err := victim.Err(); !errors.Is(err, ErrDiskFull) {
					t.Errorf("down because %v", err)
				}
				g.kill(id(victim))
				propose(t, g.leader(), inventory(3))
				g.start(id(victim))
				g.awaitSameState("a", "b", "c")
			})
		})
	}
}

// newerEntry is a command of a later novaplan, as it would come from a newer leader.
func newerEntry(t *testing.T) []byte {
	t.Helper()
	data, err := state.EncodeCommand(state.Entry{Command: state.Command{Purge: &state.Purge{}}})
	if err != nil {
		t.Fatal(err)
	}
	var envelope map[string]any
	if err := cbor.Unmarshal(data[5:], &envelope); err != nil {
		t.Fatal(err)
	}
	envelope["command"] = map[string]any{"teleport": map[string]any{"to": "mars"}}
	body, err := cbor.Marshal(envelope)
	if err != nil {
		t.Fatal(err)
	}
	framed := append(bytes.Clone(data[:1]), 0, 0, 0, 0)
	binary.BigEndian.PutUint32(framed[1:], crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli)))
	return append(framed, body...)
}

func TestUnknownCommandHaltsAMember(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	t.Parallel()
	withCluster(t, func(t *testing.T, g *testCluster) {
		leader := g.bootstrap("a", "b", "c")
		propose(t, leader, inventory(1))
		before := leader.State()
		_ = leader.await(leader.raft.Apply(newerEntry(t), 0))
		halted := func() (n int) {
			for _, s := range g.members {
				if err := s.node.Err(); err != nil {
					n++
					if !errors.Is(err, state.ErrNewer) {
						t.Errorf("%s is down: %v", s.id, err)
					}
				}
			}
			return n
		}
		// With two members halted, there is no majority left to commit the entry.
		g.waitUntil("the leader and the next one halt", func() bool { return halted() >= 2 })
		for _, id := range []string{"a", "b", "c"} {
			if st := g.node(id).State(); st.Index > before.Index {
				t.Errorf("%s went on to entry %d", id, st.Index)
			}
			g.kill(id)
			if _, err := g.open(id); !errors.Is(err, state.ErrNewer) {
				t.Errorf("%s opened again: %v", id, err)
			}
		}
	})
}

// TestRollingUpgrade replaces members of the previous level one by one.
func TestRollingUpgrade(t *testing.T) {
	tier.Of(t, tier.Quick, tier.All)
	t.Parallel()
	withCluster(t, func(t *testing.T, g *testCluster) {
		const old = state.Level - 1
		newer := map[string]bool{}
		g.options = func(o *Options) {
			if !newer[o.Membership.ID] {
				o.level = old
			}
		}
		leader := g.bootstrap("a", "b", "c")
		propose(t, leader, inventory(1))
		if level := leader.State().Level; level != old {
			t.Fatalf("level %d", level)
		}
		for i, id := range []string{"a", "b", "c"} {
			g.leave(id)
			newer[id] = true
			g.start(id)
			propose(t, g.leader(), inventory(2+i))
			g.awaitSameState(id)
			if level := g.leader().State().Level; i < 2 && level != old {
				t.Errorf("level %d with %d new members", level, i+1)
			}
		}
		g.waitUntil("the level is raised", func() bool { return g.leader().State().Level == state.Level })
		g.awaitSameState("a", "b", "c")
		n, err := g.open("d") // an old novaplan wants to join
		if err != nil {
			t.Fatal(err)
		}
		<-n.Down()
		if err := n.Err(); !errors.Is(err, ErrRefused) {
			t.Errorf("an old newcomer: %v", err)
		}
	})
}

// Members that are older than the previous release keep the record below the floor, where it takes no command.
func TestRecordBelowTheFloorTakesNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := inMemory(t)
		g.options = func(o *Options) { o.level = state.Floor - 1 }
		g.bootstrap("a", "b", "c")
		g.options = nil
		for _, id := range []string{"a", "b"} {
			g.leave(id)
			g.start(id)
		}
		g.kill("c")
		n := g.leader()
		wait, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := n.Propose(t.Context(), inventory(1)); !errors.As(err, new(*state.LevelError)) || n.AwaitFloor(wait) == nil {
			t.Fatalf("at level %d: %v", n.State().Level, err)
		}
		if err := errors.Join(n.RemoveMember(t.Context(), "c"), n.AwaitFloor(t.Context())); err != nil {
			t.Fatal(err)
		}
		propose(t, n, inventory(1))
	})
}

// TestLevelIsNotRaisedBesideANewcomer: the level must not rise while a member is joining, because it was admitted
// against the previous level.
func TestLevelIsNotRaisedBesideANewcomer(t *testing.T) {
	t.Parallel()
	g := inMemory(t)
	old := state.Level - 1
	g.options = func(o *Options) { o.level = old }
	g.bootstrap("a")
	g.kill("a")
	g.options = nil
	n := g.start("a")
	n.member.configMu.Lock() // long before it can lead
	g.leader()
	n.member.raiseLevel(nil)
	if level := n.State().Level; level != old {
		t.Errorf("the level is %d while somebody is let in", level)
	}
	n.member.configMu.Unlock()
	g.waitUntil("the level is raised", func() bool { return n.State().Level == state.Level })
}

// TestFuturesEndWithRaft: raft abandons the futures queued in its channels when it shuts down. If this test fails, a
// new raft version has changed its futures; find out what completes them.
func TestFuturesEndWithRaft(t *testing.T) {
	g := inMemory(t)
	n := g.bootstrap("a")
	entries, err := encodeEntries([]state.Command{inventory(1)}, time.Now(), false)
	if err != nil {
		t.Fatal(err)
	}
	for name, ask := range map[string]func() raft.Future{
		"apply":    func() raft.Future { return n.raft.Apply(entries[0], 0) },
		"barrier":  func() raft.Future { return n.raft.Barrier(0) },
		"verify":   func() raft.Future { return n.raft.VerifyLeader() },
		"add":      func() raft.Future { return n.raft.AddNonvoter("x", "10.0.0.9:7300", 0, 0) },
		"snapshot": func() raft.Future { return n.raft.Snapshot() },
		"transfer": func() raft.Future { return n.raft.LeadershipTransferToServer("x", "10.0.0.9:7300") },
	} {
		f := ask()
		if !setShutdownChannel(f, n.raftStopped) {
			t.Errorf("%s: %T has no ShutdownCh", name, f)
		}
		_ = f.Error() // some are refused
	}
}

// TestVoteThatCantBeWrittenIsNotGiven covers a member whose disk has failed but that isn't down yet.
func TestVoteThatCantBeWrittenIsNotGiven(t *testing.T) {
	f := &faultyStorage{}
	full := error(syscall.ENOSPC)
	f.err.Store(&full)
	g := &guardedStorage{
		storage: f, dir: folder(t.TempDir()), limit: time.Minute, onHang: func(error) {}, onFailure: func(error) {},
		halted: make(chan struct{}),
	}
	if err := g.SetUint64([]byte("LastVoteTerm"), 3); !errors.Is(err, ErrDisk) {
		t.Errorf("got %v", err)
	}
	close(g.halted)
	if err := g.SetUint64([]byte(keyCurrentTerm), 3); err != nil {
		t.Errorf("raft would panic on %v", err)
	}
}

func TestSnapshotsAreDueBySizeAndTime(t *testing.T) {
	for _, tc := range []struct {
		name                 string
		entries, bytes, rows uint64
		age                  time.Duration
		want                 bool
	}{
		{"nothing new", 0, 0, 0, 24 * time.Hour, false},
		{"little, lately", 100, 1 << 20, 1000, time.Minute, false},
		{"little, long ago", 1, 100, 1000, time.Hour, true},
		{"many entries of a small record", 8_192, 1 << 20, 1000, time.Minute, true},
		{"many entries of a large record", 8_192, 1 << 20, 200_000, time.Minute, false},
		{"very many entries of a large record", 50_000, 1 << 20, 200_000, time.Minute, true},
		{"large entries", 100, 33 << 20, 1000, time.Minute, true},
		{"large entries of a large record", 100, 33 << 20, 200_000, time.Minute, false},
	} {
		if got := exceedsLogLimits(tc.entries, tc.bytes, tc.rows, tc.age); got != tc.want {
			t.Errorf("%s: %v", tc.name, got)
		}
	}
}
