package cluster

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/clustertest"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// port is a Network that can die.
type port interface {
	Network
	stop()
}

type memoryPort struct {
	*clustertest.Port
	stopped atomic.Bool
}

func (p *memoryPort) stop() {
	p.stopped.Store(true)
	_ = p.Close()
}

// Dial fails once the port has stopped, as that of a tcpPort does.
func (p *memoryPort) Dial(ctx context.Context, address, protocol string) (net.Conn, error) {
	if p.stopped.Load() {
		return nil, net.ErrClosed
	}
	return p.Port.Dial(ctx, address, protocol)
}

func (p *tcpPort) stop() { p.Close() }

// testCluster is a cluster under test. Its members are called a, b, c, ...
type testCluster struct {
	t       testing.TB
	plug    func(address string) port // opens a member's port; "": any address
	network *clustertest.Network      // nil on TCP
	options func(*Options)            // adjusts the members' options; may be nil
	dir     string
	expect  int
	members map[string]*testMember
	order   []string
}

// testMember holds one member's address and directory. Its node may be down.
type testMember struct {
	id      string
	address string
	dir     string
	node    *Node
	port    port
}

func newTestCluster(t testing.TB, plug func(string) port) *testCluster {
	g := &testCluster{t: t, plug: plug, dir: t.TempDir(), members: map[string]*testMember{}}
	t.Cleanup(g.close)
	return g
}

// withCluster runs a test in virtual time. In the slowest tier it also runs on real connections, where a stalled disk
// or core can cost the leader its lease.
func withCluster(t *testing.T, test func(*testing.T, *testCluster)) {
	t.Run("memory", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(t, inMemory(t)) })
	})
	t.Run("tcp", func(t *testing.T) {
		tier.Of(t, tier.All)
		test(t, onTCP(t))
	})
}

// onTCP returns a cluster on real connections. For a network that can be partitioned, use inMemory.
func onTCP(t testing.TB) *testCluster {
	return newTestCluster(t, func(address string) port { return listenTCP(t, address) })
}

func inMemory(t testing.TB) *testCluster {
	network, next := clustertest.New(), 0
	g := newTestCluster(t, func(address string) port {
		if address == "" {
			next++
			address = fmt.Sprintf("10.0.0.%d:7300", next)
		}
		return &memoryPort{Port: network.Port(address)}
	})
	g.network = network
	return g
}

func (g *testCluster) close() {
	for _, s := range g.members {
		if s.node != nil {
			if err := s.node.Kill(); err != nil {
				g.t.Error(err)
			}
		}
		if s.port != nil {
			s.port.stop()
		}
	}
}

// bootstrap starts members that begin a cluster together, and waits until it has a leader and a record everywhere.
func (g *testCluster) bootstrap(ids ...string) *Node {
	g.t.Helper()
	g.expect = len(ids)
	for _, id := range ids {
		g.member(id)
	}
	for _, id := range ids {
		g.start(id)
	}
	leader := g.leader()
	for _, id := range ids {
		if err := g.node(id).Wait(g.t.Context(), leader.State().Index); err != nil {
			g.t.Fatal(id, err)
		}
	}
	return leader
}

// member reserves an address and a directory for a member.
func (g *testCluster) member(id string) *testMember {
	s := &testMember{id: id, dir: filepath.Join(g.dir, id)}
	s.port = g.plug("")
	s.address = s.port.Address()
	g.members[id] = s
	g.order = append(g.order, id)
	return s
}

// tune makes the members poll often. In real time they get raft's timeouts of the WAN profile, so that a busy machine
// causes no elections.
func (g *testCluster) tune(t *timing) {
	t.heartbeat, t.election, t.lease = 500*time.Millisecond, 500*time.Millisecond, 450*time.Millisecond
	t.pollInterval, t.unhealthyAfter, t.promoteAfter, t.compactInterval = 100*time.Millisecond, time.Second,
		500*time.Millisecond, time.Second
	if g.network == nil {
		wan := WAN.timing()
		t.heartbeat, t.election, t.lease, t.rpcTimeout = wan.heartbeat, wan.election, wan.lease, wan.rpcTimeout
	}
}

// start opens a member at its reserved address and directory.
func (g *testCluster) start(id string) *Node {
	g.t.Helper()
	n, err := g.open(id)
	if err != nil {
		g.t.Fatal(id, err)
	}
	return n
}

func (g *testCluster) open(id string) (*Node, error) {
	s := g.members[id]
	if s == nil {
		s = g.member(id)
	}
	if s.port == nil {
		s.port = g.plug(s.address)
	}
	var join []string
	for _, other := range g.order {
		join = append(join, g.members[other].address)
	}
	opts := Options{Mode: state.Sim, Membership: &Membership{
		ID: id, Network: s.port, BootstrapExpect: g.expect, RetryJoin: join, Version: "test", tune: g.tune,
	}}
	if g.options != nil {
		g.options(&opts)
	}
	n, err := Open(g.t.Context(), s.dir, opts)
	if err == nil {
		s.node = n
	}
	return n, err
}

func (g *testCluster) node(id string) *Node { return g.members[id].node }

// kill ends a member as kill -9 would.
func (g *testCluster) kill(id string) {
	g.t.Helper()
	s := g.members[id]
	if err := s.node.Kill(); err != nil {
		g.t.Error(err)
	}
	s.port.stop()
	s.node, s.port = nil, nil
}

// leave ends a member in an orderly way.
func (g *testCluster) leave(id string) {
	g.t.Helper()
	s := g.members[id]
	if err := s.node.Close(); err != nil {
		g.t.Error(err)
	}
	s.port.stop()
	s.node, s.port = nil, nil
}

// leader waits until a member leads.
func (g *testCluster) leader() *Node {
	g.t.Helper()
	ctx, cancel := context.WithTimeout(g.t.Context(), time.Minute)
	defer cancel()
	found := make(chan *Node, len(g.members))
	for _, s := range g.members {
		if s.node == nil {
			continue
		}
		go func() {
			if _, _, err := s.node.Leadership(ctx); err == nil {
				found <- s.node
			}
		}()
	}
	select {
	case n := <-found:
		return n
	case <-ctx.Done():
		for _, s := range g.members {
			if s.node != nil {
				g.t.Logf("%s: %s, %v", s.id, s.node.member.explainNoLeader(), s.node.Err())
			}
		}
		g.t.Fatal("no leader")
		return nil
	}
}

// id is a node's name.
func id(n *Node) string { return n.member.ID }

// others returns the IDs of all members except the given ones.
func (g *testCluster) others(but ...string) (ids []string) {
	for _, id := range g.order {
		found := false
		for _, b := range but {
			found = found || b == id
		}
		if !found {
			ids = append(ids, id)
		}
	}
	return ids
}

// waitUntil polls until the condition holds.
func (g *testCluster) waitUntil(what string, condition func() bool) {
	g.t.Helper()
	if tooltest.Until(5*time.Millisecond, time.Minute, condition) {
		return
	}
	for _, s := range g.members {
		if s.node != nil {
			g.t.Logf("%s: %s, %v, %+v", s.id, s.node.member.explainNoLeader(), s.node.Err(), s.node.servers())
		}
	}
	g.t.Fatal("never: " + what)
}

// awaitSameState waits until members have applied what a leader has, and compares them byte for byte.
func (g *testCluster) awaitSameState(ids ...string) {
	g.t.Helper()
	leader := g.leader()
	want := leader.State()
	for _, id := range ids {
		n := g.node(id)
		if err := n.Wait(g.t.Context(), want.Index); err != nil {
			g.t.Fatal(id, err)
		}
		st := n.State()
		if st.Index == want.Index && state.Digest(st) != state.Digest(want) {
			g.t.Errorf("%s has another state than the leader at entry %d", id, st.Index)
		}
	}
}
