package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	autopilot "github.com/hashicorp/raft-autopilot"
)

// minQuorum is the number of voters that must remain when dead ones are removed automatically.
const minQuorum = 3

// runAutopilot runs raft's autopilot while this member leads. It promotes new members to voters once they are stable,
// and removes long-dead members if enough others remain.
func (m *member) runAutopilot() {
	for {
		_, lost, err := m.node.Leadership(m.ctx)
		if err != nil {
			return
		}
		logger := hclog.New(&hclog.LoggerOptions{
			Name: "raft", Level: hclog.Info, Output: slogWriter{m.log}, DisableTime: true,
		})
		a := autopilot.New(m.node.raft, &autopilotDelegate{member: m, since: time.Now()}, autopilot.WithLogger(logger),
			autopilot.WithUpdateInterval(2*m.pollInterval), autopilot.WithReconcileInterval(m.promoteAfter))
		a.Start(m.ctx)
		select {
		case <-lost:
		case <-m.ctx.Done():
		case <-m.node.down:
		}
		<-a.Stop()
	}
}

// autopilotDelegate implements autopilot.ApplicationIntegration.
type autopilotDelegate struct {
	*member
	since time.Time // start of this leadership; earlier silence does not count
}

// AutopilotConfig returns the configuration, which is the same on every member.
func (d *autopilotDelegate) AutopilotConfig() *autopilot.Config {
	return &autopilot.Config{
		CleanupDeadServers: true, MinQuorum: minQuorum, LastContactThreshold: d.unhealthyAfter,
		MaxTrailingLogs: trailingLogs, ServerStabilizationTime: d.promoteAfter,
	}
}

// KnownServers returns all members of the raft configuration, including unresponsive ones.
func (d *autopilotDelegate) KnownServers() map[raft.ServerID]*autopilot.Server {
	known := map[raft.ServerID]*autopilot.Server{}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, s := range d.node.servers() {
		a := &autopilot.Server{
			ID: raft.ServerID(s.ID), Name: s.ID, Address: raft.ServerAddress(s.Address), NodeType: autopilot.NodeVoter,
			NodeStatus: autopilot.NodeAlive, RaftVersion: int(raft.ProtocolVersionMax), IsLeader: s.ID == d.ID,
		}
		last := d.since
		if p := d.peers[s.Address]; p != nil {
			a.Version = p.status.Version
			if p.lastSeen.After(last) {
				last = p.lastSeen
			}
		}
		if s.ID != d.ID && time.Since(last) > d.removeAfter {
			a.NodeStatus = autopilot.NodeFailed
		}
		known[a.ID] = a
	}
	return known
}

// FetchServerStats queries all members concurrently. One that does not answer gets an unhealthy LastContact.
func (d *autopilotDelegate) FetchServerStats(
	ctx context.Context, servers map[raft.ServerID]*autopilot.Server,
) map[raft.ServerID]*autopilot.ServerStats {
	var mu sync.Mutex
	var wg sync.WaitGroup
	stats := map[raft.ServerID]*autopilot.ServerStats{}
	for id, s := range servers {
		wg.Go(func() {
			got, err := d.fetchStatus(ctx, s)
			one := &autopilot.ServerStats{LastContact: got.Contact, LastTerm: got.LastTerm, LastIndex: got.LastIndex}
			if err != nil || got.ID != string(id) || got.Contact < 0 {
				one = &autopilot.ServerStats{LastContact: 2 * d.unhealthyAfter}
			}
			mu.Lock()
			defer mu.Unlock()
			stats[id] = one
		})
	}
	wg.Wait()
	return stats
}

// fetchStatus returns a member's current status.
func (d *autopilotDelegate) fetchStatus(ctx context.Context, s *autopilot.Server) (status, error) {
	if s.ID == raft.ServerID(d.ID) {
		return d.status(), nil
	}
	a, err := d.callPeer(ctx, string(s.Address), request{Kind: kindStatus})
	return a.Status, err
}

// NotifyState does nothing, because Node.Members determines health independently.
func (d *autopilotDelegate) NotifyState(*autopilot.State) {}

// RemoveFailedServer removes a dead member. The member rejoins automatically if it recovers.
func (d *autopilotDelegate) RemoveFailedServer(s *autopilot.Server) {
	d.log.Warn("removing a member that has been silent", "member", s.ID, "address", s.Address, "for", d.removeAfter)
	d.running.Go(func() {
		ctx, cancel := context.WithTimeout(d.ctx, d.rpcTimeout)
		defer cancel()
		if err := d.node.awaitContext(ctx, d.node.raft.RemoveServer(s.ID, 0, d.rpcTimeout)); err != nil {
			d.log.Warn("remove a dead member", "member", s.ID, "error", err)
		}
	})
}
