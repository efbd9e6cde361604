package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/raft"
)

// runMembershipLoop polls the other members and keeps this one in a cluster, until the node stops.
func (m *member) runMembershipLoop() {
	for lastPoll := m.startedAt; ; {
		m.sampleLog()
		m.pollPeers()
		m.updateCatchUpIndex(lastPoll)
		lastPoll = time.Now()
		wait := m.pollInterval
		if !m.advanceMembership() {
			wait /= 4
		}
		m.saveProgress()
		select {
		case <-m.ctx.Done():
			return
		case <-m.node.down:
			return
		case <-time.After(wait):
		}
	}
}

// saveProgress stores the facts that a restarted member cannot derive from its log: that it had one, and the commit
// index.
func (m *member) saveProgress() {
	if m.node.raft.LastIndex() == 0 {
		return
	}
	err := m.updateIdentity(func(id *identity) { id.Begun = true })
	if index := m.node.State().Index; index > m.committed {
		m.committed = index
		err = errors.Join(err, m.node.store.mark.setCommitted(index))
	}
	if err != nil {
		m.log.Warn("keep notes beside the log", "error", err)
	}
}

// pollPeers requests the status of every known member and every RetryJoin address.
func (m *member) pollPeers() {
	addresses := slices.Clone(m.RetryJoin)
	for _, s := range m.node.servers() {
		addresses = append(addresses, s.Address)
	}
	slices.Sort(addresses)
	addresses = slices.DeleteFunc(slices.Compact(addresses), func(a string) bool { return a == m.Network.Address() })
	var wg sync.WaitGroup
	for _, a := range addresses {
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(m.ctx, m.pollInterval)
			defer cancel()
			got, err := m.callPeer(ctx, a, request{Kind: kindStatus})
			m.updatePeer(a, got.Status, err)
		})
	}
	wg.Wait()
	m.mu.Lock()
	defer m.mu.Unlock()
	for a, p := range m.peers {
		if !slices.Contains(addresses, a) {
			delete(m.peers, a)
			continue
		}
		m.logReachability(a, p)
	}
}

// logReachability logs when a peer becomes unreachable or reachable again. The caller holds m.mu.
func (m *member) logReachability(address string, p *peer) {
	silent := !m.isReachable(p)
	switch {
	case silent == p.loggedSilent:
		return
	case !silent:
		m.log.Info("a member is heard again", "member", p.status.ID, "address", address)
	case !p.lastSeen.IsZero():
		m.log.Warn("a member is silent", "member", p.status.ID, "address", address, "error", p.err)
	case time.Since(p.firstPolled) > m.unhealthyAfter:
		m.log.Warn("a member doesn't answer", "address", address, "error", p.err)
	default:
		return // the peer may still be starting
	}
	p.loggedSilent = silent
}

func (m *member) callPeer(ctx context.Context, address string, req request) (response, error) {
	req.Version, req.From = rpcVersion, m.status()
	a, err := m.rpc.call(ctx, address, req)
	if err == nil && a.Refused != "" && a.Status.ID == "" {
		err = fmt.Errorf("member at %s: %s", address, a.Refused)
	}
	return a, err
}

// updatePeer stores the result of a status request.
func (m *member) updatePeer(address string, st status, err error) {
	if err == nil && st.Boot == m.bootID {
		return // the address is an alias of this member
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.peers[address]
	if p == nil {
		p = &peer{firstPolled: time.Now()}
		m.peers[address] = p
	}
	p.err = err
	if err == nil {
		st.Stopping = st.Stopping || p.status.Stopping && p.status.Boot == st.Boot // An older answer may come later.
		p.status, p.lastSeen = st, time.Now()
	}
}

// recentStatuses returns the statuses of the peers that answered recently, in address order.
func (m *member) recentStatuses() []status {
	m.mu.Lock()
	defer m.mu.Unlock()
	var all []status
	for _, p := range m.peers {
		if m.isReachable(p) {
			all = append(all, p.status)
		}
	}
	slices.SortFunc(all, func(a, b status) int { return strings.Compare(a.Address, b.Address) })
	return all
}

// advanceMembership takes the next step towards joining or bootstrapping a cluster. It reports whether this member is
// in one.
func (m *member) advanceMembership() bool {
	n := m.node
	others := m.recentStatuses()
	if n.raft.State() == raft.Leader {
		m.raiseLevel(others)
		return true
	}
	group, begun := m.group(), n.raft.LastIndex() > 0
	if i := slices.IndexFunc(others, func(o status) bool { return o.Leads && (o.Group == group || !begun) }); i >= 0 {
		me, in := others[i].findServer(m.ID)
		if in && others[i].Group == group && me.Address == m.Network.Address() {
			return begun // without a log, it waits for the leader to send one
		}
		m.requestJoin(others[i])
		return false
	}
	if begun {
		m.stopIfWrongCluster(group, others)
		return true
	}
	if i := slices.IndexFunc(others, func(o status) bool { return o.Begun }); i >= 0 {
		m.setWaitReason("%s (%s) has a cluster; waiting until that has a leader", others[i].ID, others[i].Address)
		return false
	}
	m.tryBootstrap(others)
	return false
}

// stopIfWrongCluster stops this member if it reaches members of another cluster and none of its own.
func (m *member) stopIfWrongCluster(group string, others []status) {
	strangers := slices.DeleteFunc(slices.Clone(others), func(o status) bool { return !o.Begun })
	if len(strangers) == 0 || slices.ContainsFunc(strangers, func(o status) bool { return o.Group == group }) {
		return
	}
	if slices.ContainsFunc(m.node.servers(), func(s server) bool { return s.ID == m.ID }) &&
		len(m.node.servers()) == 1 {
		return // a sole member elects itself
	}
	m.stopRefused("%s (%s) belongs to another cluster than this member's record; join with an empty folder",
		strangers[0].ID, strangers[0].Address)
}

// stopRefused stops the node with ErrRefused, for cases in which retrying cannot help.
func (m *member) stopRefused(format string, args ...any) {
	m.node.stop(fmt.Errorf("%w: %s", ErrRefused, fmt.Sprintf(format, args...)))
}

// requestJoin asks a leader to admit this member.
func (m *member) requestJoin(leader status) {
	ctx, cancel := context.WithTimeout(m.ctx, 4*m.rpcTimeout)
	defer cancel()
	a, err := m.callPeer(ctx, leader.Address, request{Kind: kindJoin})
	switch {
	case err != nil:
		m.setWaitReason("%s can't be asked to let this member in: %v", leader.ID, err)
	case a.Refused != "":
		m.stopRefused("%s", a.Refused)
	case a.Later != "":
		m.setWaitReason("%s", a.Later)
	default:
		if err := m.bindToGroup(a.Status.Group); err != nil {
			m.stopRefused("%v", err)
		}
		m.setWaitReason("%s has let this member in; waiting for the record", leader.ID)
	}
}

// tryBootstrap bootstraps the cluster once all expected members see each other. Only the member with the lowest id
// acts, and the others promise to follow it, so the same members never form two clusters.
func (m *member) tryBootstrap(others []status) {
	if m.BootstrapExpect == 0 {
		m.setWaitReason("no member of the cluster answers at %s", strings.Join(m.RetryJoin, ", "))
		return
	}
	expected := slices.DeleteFunc(others, func(o status) bool { return o.Expect == 0 })
	sees := m.bootstrapCandidates()
	for i, o := range expected {
		switch {
		case o.ID == m.ID:
			m.stopRefused("another member, at %s, calls itself %q too", o.Address, o.ID)
			return
		case slices.ContainsFunc(expected[:i], func(p status) bool { return p.ID == o.ID }):
			m.setWaitReason("two members call themselves %q, one of them at %s", o.ID, o.Address)
			return
		case o.Expect != m.BootstrapExpect:
			m.setWaitReason("%s expects %d members to begin with, this one %d", o.ID, o.Expect, m.BootstrapExpect)
			return
		case m.BootstrapExpect > 1 && !slices.Equal(o.Sees, sees):
			m.setWaitReason("%s sees %s, this one sees %s", o.ID, strings.Join(o.Sees, ", "), strings.Join(sees, ", "))
			return
		}
	}
	if m.BootstrapExpect == 1 {
		expected, sees = nil, []string{m.ID}
	}
	if len(sees) < m.BootstrapExpect {
		m.setWaitReason("%d members to begin with are expected, %d see each other: %s",
			m.BootstrapExpect, len(sees), strings.Join(sees, ", "))
		return
	}
	if sees[0] != m.ID {
		m.setWaitReason("%s begins the cluster", sees[0])
		return
	}
	m.bootstrap(expected)
}

// bootstrap collects the promises of the other members and writes the first raft configuration.
func (m *member) bootstrap(others []status) {
	group := m.group()
	if group == "" {
		group = uuid.NewString()
	}
	if err := m.bindToGroup(group); err != nil {
		m.setWaitReason("%v", err)
		return
	}
	servers := []raft.Server{m.node.self}
	for _, other := range others {
		ctx, cancel := context.WithTimeout(m.ctx, m.rpcTimeout)
		a, err := m.callPeer(ctx, other.Address, request{Kind: kindPromise, Group: group})
		cancel()
		switch {
		case err != nil:
			m.setWaitReason("%s can't be asked to begin: %v", other.ID, err)
			return
		case a.Refused != "" || a.Status.ID != other.ID:
			m.setWaitReason("%s doesn't begin with this member: %s", other.ID, a.Refused)
			return
		}
		servers = append(servers, raft.Server{ID: raft.ServerID(other.ID), Address: raft.ServerAddress(other.Address)})
	}
	m.log.Info("beginning the cluster", "members", m.bootstrapCandidates())
	if err := m.node.await(m.node.raft.BootstrapCluster(raft.Configuration{Servers: servers})); err != nil {
		m.setWaitReason("begin the cluster: %v", err)
	}
}

// raiseLevel raises the record to the highest level that every member is known to support. Only the leader calls it.
func (m *member) raiseLevel(others []status) {
	level := m.node.supportedLevel()
	for _, s := range m.node.servers() {
		if s.ID == m.ID {
			continue
		}
		i := slices.IndexFunc(others, func(o status) bool { return o.ID == s.ID && o.Address == s.Address })
		if i < 0 {
			return
		}
		level = min(level, others[i].Level)
	}
	if m.node.Term() == 0 || level <= m.node.State().Level {
		return
	}
	if !m.configMu.TryLock() { // a member is joining, perhaps with a lower level; the next poll retries
		return
	}
	defer m.configMu.Unlock()
	ctx, cancel := context.WithTimeout(m.ctx, m.rpcTimeout)
	defer cancel()
	if err := m.node.raiseLevel(ctx, level); err != nil {
		m.log.Warn("raise the level", "to", level, "error", err)
	}
}
