package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// member is the part of a Node that deals with other members. An embedded node has none.
type member struct {
	Membership
	timing
	node   *Node
	bootID string // see status.Boot
	log    *slog.Logger
	level  uint32 // for tests: the supported level; 0 means state.Level
	rpc    *memberRPC
	stream *streamLayer

	ctx      context.Context
	cancel   context.CancelFunc
	running  sync.WaitGroup
	configMu channelMutex // one change of the configuration at a time

	committed    uint64 // the commit index that saveProgress stored last
	startedAt    time.Time
	catchUpIndex atomic.Uint64 // see updateCatchUpIndex
	isStopping   atomic.Bool   // see AnnounceStop

	mu         sync.Mutex
	identity   identity
	logSamples [2]logSample     // the previous and the latest sample
	peers      map[string]*peer // by address
	waitReason string           // why this member is in no cluster yet
}

// logSample is the last index of this member's log at a point in time.
type logSample struct {
	index uint64
	at    time.Time
}

// peer is the last known state of another member.
type peer struct {
	status       status
	firstPolled  time.Time // time of the first request
	lastSeen     time.Time // time of the last response; zero if none
	err          error     // result of the last request
	loggedSilent bool      // the peer was logged as unreachable
}

func newMember(n *Node, m Membership, id identity) (*member, error) {
	if m.ID == "" || m.Network == nil {
		return nil, errors.New("a member needs an id and a network")
	}
	t := m.Profile.timing()
	if m.tune != nil {
		m.tune(&t)
	}
	if n.opts.DiskLimit == 0 {
		n.opts.DiskLimit = t.diskLimit
	}
	ctx, cancel := context.WithCancel(context.Background())
	made := &member{
		Membership: m, timing: t, node: n, bootID: uuid.NewString(), log: n.opts.Logger, level: n.opts.level,
		startedAt: time.Now(), configMu: make(channelMutex, 1),
		ctx: ctx, cancel: cancel, identity: id, peers: map[string]*peer{},
		waitReason: "this member has just begun",
	}
	made.catchUpIndex.Store(unknownCatchUpIndex)
	return made, nil
}

// prepareMember handles peers.json, a lost log and Membership.Restore before raft opens the storage.
func (n *Node) prepareMember(snapshots raft.SnapshotStore, logger hclog.Logger) error {
	if err := n.recoverPeers(snapshots, logger); err != nil {
		return err
	}
	begun, err := raft.HasExistingState(n.store, n.store, snapshots)
	if err != nil {
		return err
	}
	if m := n.member; m.identity.Begun && !begun {
		if m.Restore != "" {
			return fmt.Errorf("the log in %s is gone, and beginning with %s would begin a second cluster beside the "+
				"one that member %q "+
				"belonged to: start it without the archive, and the others let it in anew; "+
				"when none of them is left, move the folder away first",
				n.dir, m.Restore, m.ID)
		}
		m.log.Warn("the log is gone, though there was one: joining as a newcomer", "folder", n.dir)
		m.identity = identity{ID: m.ID}
		if err := n.dir.writeIdentity(m.identity); err != nil {
			return err
		}
	}
	if n.member.Restore == "" || n.member.identity.Begun {
		return nil
	}
	return n.bootstrapFromArchive(snapshots)
}

// start starts the member protocol and the background loops.
func (m *member) start() {
	m.rpc = newMemberRPC(m.Network, max(10*m.pollInterval, m.rpcTimeout), m.handleRequest)
	m.running.Go(m.runMembershipLoop)
	m.running.Go(m.runAutopilot)
	m.running.Go(m.compactLog)
	m.running.Go(m.watchClock)
}

func (m *member) close() error {
	m.cancel()
	var err error
	if m.rpc != nil {
		err = m.rpc.Close()
	}
	m.running.Wait()
	return err
}

// idAndGroup returns this member's id and group, for the raft handshake.
func (m *member) idAndGroup() (id, group string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.ID, m.identity.Group
}

// memberIDAt returns the id that the raft configuration has for an address, or "".
func (m *member) memberIDAt(address string) string {
	if address == m.Network.Address() { // A member that is alone keeps its first address in the configuration.
		return m.ID
	}
	for _, s := range m.node.servers() {
		if s.Address == address {
			return s.ID
		}
	}
	return ""
}

// bindToGroup assigns this member to a group permanently. It fails if the member belongs to another.
func (m *member) bindToGroup(group string) error {
	var promised error
	err := m.updateIdentity(func(id *identity) {
		if id.Group != "" && id.Group != group {
			promised = fmt.Errorf("member %q has promised to begin another cluster; if that cluster never formed, "+
				"remove %s there", m.ID, m.node.dir)
			return
		}
		id.Group = group
	})
	return errors.Join(promised, err)
}

// updateIdentity applies change to the identity and stores the result.
func (m *member) updateIdentity(change func(*identity)) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := m.identity
	change(&next)
	if next == m.identity {
		return nil
	}
	if err := m.node.dir.writeIdentity(next); err != nil {
		return err
	}
	m.identity = next
	return nil
}

func (m *member) group() string {
	_, group := m.idAndGroup()
	return group
}

// servers returns the newest raft configuration that this node knows.
func (n *Node) servers() []server {
	n.mu.Lock()
	r := n.raft
	n.mu.Unlock()
	if r == nil {
		return nil
	}
	var out []server
	for _, s := range r.GetConfiguration().Configuration().Servers {
		out = append(out, server{ID: string(s.ID), Address: string(s.Address), Voter: s.Suffrage == raft.Voter})
	}
	return out
}

// status returns this member's status, as sent to other members.
func (m *member) status() status {
	n := m.node
	st := n.State()
	_, group := m.idAndGroup()
	s := status{
		ID: m.ID, Address: m.Network.Address(), Boot: m.bootID, Group: group, Begun: n.raft.LastIndex() > 0,
		Expect: m.BootstrapExpect, Level: n.supportedLevel(), Version: m.Version, ClusterID: st.ClusterID,
		Leads: n.raft.State() == raft.Leader, LastTerm: n.raftStat("last_log_term"), LastIndex: n.raft.LastIndex(),
		Applied: st.Index, Contact: n.LastContact(), Servers: n.servers(),
		Clock: n.clock.now().Round(0), Stepped: n.clock.hasStepped(),
		Uptime: time.Since(m.startedAt), Stopping: m.isStopping.Load(),
	}
	_, s.Leader = n.Leader()
	if m.Certificate != nil {
		s.CertificateInfo = m.Certificate()
	}
	if m.Keys != nil {
		s.Keys = m.Keys()
	}
	if m.Report != nil {
		if report := m.Report(); len(report) <= MaxReportBytes {
			s.Report = report
		}
	}
	if !s.Begun {
		s.Sees = m.bootstrapCandidates()
	}
	return s
}

// bootstrapCandidates returns the sorted ids of this member and of the reachable peers without a log.
func (m *member) bootstrapCandidates() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	ids := []string{m.ID}
	for _, p := range m.peers {
		if m.isReachable(p) && !p.status.Begun && p.status.ID != m.ID {
			ids = append(ids, p.status.ID)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// isReachable reports whether a peer has answered recently.
func (m *member) isReachable(p *peer) bool {
	return p != nil && !p.lastSeen.IsZero() && time.Since(p.lastSeen) <= m.unhealthyAfter
}

// sampleLog samples the log's last index, at most once per unhealthyAfter.
func (m *member) sampleLog() {
	now := logSample{m.node.raft.LastIndex(), time.Now()}
	m.mu.Lock()
	defer m.mu.Unlock()
	if now.at.Sub(m.logSamples[1].at) > m.unhealthyAfter {
		m.logSamples = [2]logSample{m.logSamples[1], now}
	}
}

// expectedIndex returns the log index that every healthy member should have reached by now. After a long absence a
// member hears the leader at once, but may receive the missed entries only seconds later.
func (m *member) expectedIndex() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.logSamples[0].index
}

// explainNoLeader describes why there is no leader, naming the missing voters.
func (m *member) explainNoLeader() string {
	voters, there := 0, 0
	var silent []string
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.node.servers() {
		if !s.Voter {
			continue
		}
		voters++
		p := m.peers[s.Address]
		switch {
		case s.ID != m.ID && m.isReachable(p) && p.status.Group != m.identity.Group:
			silent = append(silent,
				fmt.Sprintf("%s (%s) lost its log and can only be let in anew by a leader", s.ID, s.Address))
		case s.ID == m.ID || m.isReachable(p):
			there++
		case p == nil || p.lastSeen.IsZero():
			silent = append(silent, fmt.Sprintf("%s (%s) was never heard from", s.ID, s.Address))
		default:
			silent = append(silent,
				fmt.Sprintf("%s (%s) was last heard from %s ago",
					s.ID, s.Address, time.Since(p.lastSeen).Round(time.Second)))
		}
	}
	needed := voters/2 + 1
	switch {
	case voters == 0:
		return m.waitReason
	case there >= needed:
		return fmt.Sprintf("%d of %d voters are there, an election is under way; try again in a second", there, voters)
	}
	return fmt.Sprintf("%d of %d voters are there, %d are needed: %s",
		there, voters, needed, strings.Join(silent, ", "))
}

// setWaitReason stores why this member is in no cluster yet, and logs the reason if it changed.
func (m *member) setWaitReason(format string, args ...any) {
	reason := fmt.Sprintf(format, args...)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.waitReason != reason && reason != "" {
		m.log.Info("waiting", "for", reason)
	}
	m.waitReason = reason
}
