package cluster

import (
	"reflect"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// Raft's settings. TrailingLogs is large because small values can livelock the install of a snapshot on a
// slow follower. Entries of several proposals share a disk write.
const (
	embeddedTimeout   = 10 * time.Millisecond
	trailingLogs      = 10_240
	snapshotThreshold = 8_192
	snapshotInterval  = 30 * time.Second
	keepSnapshots     = 2
	maxAppend         = 256
	embeddedMember    = raft.ServerID("embedded")
)

// raftConfig returns raft's settings for this node.
func (n *Node) raftConfig(logger hclog.Logger) *raft.Config {
	conf := raft.DefaultConfig()
	conf.LocalID = embeddedMember
	conf.HeartbeatTimeout, conf.ElectionTimeout = embeddedTimeout, embeddedTimeout
	conf.LeaderLeaseTimeout, conf.CommitTimeout = embeddedTimeout, embeddedTimeout
	conf.TrailingLogs, conf.SnapshotThreshold, conf.SnapshotInterval = trailingLogs, snapshotThreshold, snapshotInterval
	conf.MaxAppendEntries, conf.BatchApplyCh = maxAppend, true
	conf.NotifyCh, conf.Logger = n.notify, logger
	conf.NoLegacyTelemetry = true
	if m := n.member; m != nil {
		conf.LocalID = raft.ServerID(m.ID)
		conf.HeartbeatTimeout, conf.ElectionTimeout = m.heartbeat, m.election
		conf.LeaderLeaseTimeout, conf.CommitTimeout = m.lease, m.commit
		conf.SnapshotThreshold = 1 << 60 // compactLog triggers snapshots instead
		conf.ShutdownOnRemove = false    // handleRemoval stops the node, with a reason
	}
	return conf
}

// newTransport returns a raft transport that reaches the other members and this node itself, and the node's own entry.
func (n *Node) newTransport(logger hclog.Logger) (raft.Transport, raft.Server) {
	m := n.member
	if m == nil {
		address, t := raft.NewInmemTransport("")
		t.Connect(address, t)
		return t, raft.Server{ID: embeddedMember, Address: address}
	}
	m.stream = newStreamLayer(m.Network, m.rpcTimeout, m.idAndGroup, m.memberIDAt)
	t := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: m.stream, MaxPool: 3, MaxRPCsInFlight: 1, Timeout: m.rpcTimeout, Logger: logger,
	})
	return guardTransport(t), raft.Server{ID: raft.ServerID(m.ID), Address: raft.ServerAddress(m.Network.Address())}
}

// startRaft starts raft on the opened storage.
func (n *Node) startRaft(conf *raft.Config, snapshots raft.SnapshotStore) error {
	n.transport, n.self = n.newTransport(conf.Logger)
	begun, err := raft.HasExistingState(n.store, n.store, snapshots)
	if err == nil && !begun && n.member == nil {
		servers := raft.Configuration{Servers: []raft.Server{n.self}}
		err = raft.BootstrapCluster(conf, n.store, n.store, snapshots, n.transport, servers)
	}
	var r *raft.Raft
	if err == nil {
		machine := &fsm{record: n.record, halt: n.stop, paced: n.member != nil, trace: n.opts.Trace}
		r, err = raft.NewRaft(conf, machine, n.store, n.store, snapshots, n.transport)
	}
	if err != nil {
		if c, ok := n.transport.(raft.WithClose); ok {
			_ = c.Close()
		}
		return err
	}
	if t, ok := n.transport.(*guardedTransport); ok {
		t.raft.Store(r)
	}
	n.mu.Lock()
	n.raft = r
	failed := n.err
	n.mu.Unlock()
	n.watching.Go(n.watchLeadership)
	if n.member == nil {
		n.watching.Go(n.scaleThreshold)
	}
	return failed
}

// await is f.Error, except that it returns when raft shuts down. Raft drops queued futures at shutdown, and does not
// always set the channel that would release their waiters.
func (n *Node) await(f raft.Future) error {
	setShutdownChannel(f, n.raftStopped)
	return f.Error()
}

// setShutdownChannel makes a future fail when ended is closed, and reports whether the future has such a channel. It
// needs reflection, because raft exports the field in an unexported type. A test detects changes to that field.
func setShutdownChannel(f raft.Future, ended chan struct{}) bool {
	v := reflect.ValueOf(f)
	if v.Kind() != reflect.Pointer || v.Elem().Kind() != reflect.Struct {
		return false
	}
	index := shutdownField(v.Elem().Type())
	if index == nil {
		return false
	}
	end := v.Elem().FieldByIndex(index)
	if !end.CanSet() || end.Type() != reflect.TypeFor[chan struct{}]() {
		return false
	}
	if end.IsNil() {
		end.Set(reflect.ValueOf(ended))
	}
	return true
}

// shutdownFields caches shutdownField, because a search by name through embedded types is slow.
var shutdownFields sync.Map

// shutdownField returns the index of a future's shutdown channel, or nil if its type has none.
func shutdownField(future reflect.Type) []int {
	if index, ok := shutdownFields.Load(future); ok {
		return index.([]int)
	}
	field, _ := future.FieldByName("ShutdownCh")
	shutdownFields.Store(future, field.Index)
	return field.Index
}

func (n *Node) snapshotIndex() uint64 { return n.raftStat("last_snapshot_index") }

// raftStat returns a numeric value from raft's Stats.
func (n *Node) raftStat(name string) uint64 {
	i, _ := strconv.ParseUint(n.raft.Stats()[name], 10, 64)
	return i
}
