package simulation

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/clustertest"
	"github.com/novaplan/novaplan/cluster/state"
	background "github.com/novaplan/novaplan/internal/task"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation"
)

// member is one server of the cluster: a node with its log on disk, and a controller that runs while it leads, as in
// cmd/novaplan/internal/daemon. It can be killed, restarted, partitioned and paused.
type member struct {
	sim     *simulation
	id      string
	address string
	dir     string
	gate    *gate // carries all its calls to hosts
	offers  *driftcontrol.SpecQueue

	node *cluster.Node
	port *clustertest.Port
	stop context.CancelFunc
	done chan struct{}

	lastNode atomic.Pointer[cluster.Node] // node, for other goroutines; it stays when the member is killed
	witness  atomic.Pointer[witness]      // of its last leadership

	clockOffset atomic.Int64 // see injectClockJump

	approving chan struct{} // one approval over the API at a time

	mu   sync.Mutex
	ctrl *reconcile.Controller // while it leads
	term uint64
}

// start starts the member's process.
func (m *member) start() {
	m.port = m.sim.network.Port(m.address)
	var follower atomic.Pointer[reconcile.Controller]
	node, err := cluster.Open(context.Background(), m.dir, cluster.Options{
		Mode: state.Sim, Logger: slog.New(slog.DiscardHandler), Trace: m.sim.recorder.follow, Now: m.readClock,
		Fatal: func(err error) { m.sim.harnessf("a member's disk hangs: %v", err) },
		Membership: &cluster.Membership{
			ID: m.id, Network: m.port, Profile: m.sim.profile, BootstrapExpect: len(m.sim.members),
			RetryJoin: m.sim.addresses(), Version: "simulated",
			Answer: func(ctx context.Context, question []byte) []byte {
				if c := follower.Load(); c != nil && m.lastNode.Load().State().Desired != nil {
					return c.AnswerMember(ctx, question)
				}
				return nil
			},
		},
	})
	if err != nil {
		m.sim.stuckf("member %s does not start: %v", m.id, err)
		_ = m.port.Close()
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	m.node, m.stop, m.done = node, cancel, make(chan struct{})
	m.lastNode.Store(node)
	if saved := m.sim.saved; saved != nil { // It reads the folder anew.
		m.offers.Put(*saved)
	}
	follower.Store(reconcile.New(node, m.gate, reconcile.Options{}))
	if m.sim.serves {
		m.serve()
	}
	go func(done chan struct{}) {
		defer close(done)
		defer follower.Load().Close()
		m.followLeadership(ctx, node)
	}(m.done)
}

// followLeadership runs a controller whenever the member leads.
func (m *member) followLeadership(ctx context.Context, node *cluster.Node) {
	for {
		term, lost, err := node.Leadership(ctx)
		if err != nil {
			return
		}
		reconcile.WhileLeading(ctx, lost, m.logger(), func(ctx context.Context) error {
			w := newWitness(ctx, m, node)
			m.witness.Store(w)
			c := reconcile.New(w, m.gate, m.sim.options(ctx, m, w))
			defer c.Close()
			m.setController(c, term)
			defer m.clockOffset.Store(0)
			defer m.setController(nil, 0)
			return c.Lead(ctx, reconcile.LeadOptions{
				Drift: driftcontrol.Options{Offers: m.offers},
				Tasks: []background.Task{{Name: "witness", Loop: w.watch, IsVital: true}},
			})
		})
	}
}

func (m *member) logger() *slog.Logger { return slog.New(&logHandler{sim: m.sim, member: m.id}) }

func (m *member) setController(c *reconcile.Controller, term uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ctrl, m.term = c, term
}

// controller returns the member's controller and the term it works in; nil when it doesn't lead.
func (m *member) controller() (*reconcile.Controller, uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.ctrl, m.term
}

// up reports whether the member's process lives.
func (m *member) up() bool { return m.node != nil }

// kill ends the process as kill -9 does. Calls that are under way at hosts go on there.
func (m *member) kill() {
	if m.node == nil {
		return
	}
	m.stop()
	err := m.node.Kill()
	_ = m.port.Close()
	<-m.done
	m.node = nil
	if err != nil && !errors.Is(err, cluster.ErrClosed) {
		m.sim.stuckf("member %s: kill: %v", m.id, err)
	}
}

// options returns the options for a member's controller, which works until ctx ends.
func (s *simulation) options(ctx context.Context, m *member, switches hypervisor.Switches) reconcile.Options {
	return reconcile.Options{
		Images: reconcile.Images{
			Images: &disk.Images{Source: disk.Simulated{}, Cache: disk.NewCache(disk.CacheOptions{})}, Open: unseal,
		},
		Seal:       sealText,
		HostSecret: func() ([]byte, error) { return []byte("the members share this"), nil },
		Switches:   switches,
		Blocklist:  s.world,
		Backups:    s.backupFolders(),
		Trace: func(op state.Operation, step string, when operation.TracePoint) {
			s.noteForgottenDisks(m, op)
			s.stallIfAmbushed(ctx, m, *op.WithGuest(), step, when)
			if op.Kind.FromDead() && when == operation.Before && step == "start" {
				s.stallIfTrapped(ctx, m, op.From.Short(), atEvacuation)
			}
		},
		TracePlan: s.recorder.notePlan,
		Endpoint:  m.address,
		Log:       m.logger(),
	}
}

// addresses returns the addresses of all members.
func (s *simulation) addresses() (all []string) {
	for _, m := range s.members {
		all = append(all, m.address)
	}
	return all
}

// addMembers adds n members without starting them.
func (s *simulation) addMembers(n int) {
	for i := range n {
		id := string(rune('a' + i))
		s.members = append(s.members, &member{
			sim: s, id: id, address: fmt.Sprintf("10.0.0.%d:7300", i+1), dir: filepath.Join(s.dir, id),
			gate: newGate(s, id), offers: driftcontrol.NewSpecQueue(), approving: make(chan struct{}, 1),
		})
		m := s.members[i]
		m.gate.reach = func(ctx context.Context, guest, point string) { s.stallInRound(ctx, m, guest, point) }
	}
}

// fastDir creates a temporary directory, in memory if possible, for speed.
func fastDir() (string, error) {
	base := ""
	if info, err := os.Stat("/dev/shm"); err == nil && info.IsDir() {
		base = "/dev/shm"
	}
	return os.MkdirTemp(base, "novaplan-simulation-")
}

// openAsLeader returns a connection to a host, for a misdeed of the leader.
func (s *simulation) openAsLeader(host string) hypervisor.Host {
	h, err := s.world.OpenAs(s.leader().id, hypervisor.Target{
		URI: "sim://" + host, VCPUs: hostCPUs, MemoryMiB: hostRAM, DiskMiB: hostDisk,
	})
	if err != nil {
		s.t.Fatal(err)
	}
	return h
}
