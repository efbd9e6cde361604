// Package cluster keeps the replicated record: it writes commands to a raft log and applies them, in
// order, with state.Apply.
//
// An embedded Node is the only member of its cluster and lives in a folder next to the spec:
//
//	.novaplan/
//	    version    the layout of this folder
//	    lock       flock of the process that has the record open, its pid inside
//	    sock       where that process serves others (internal/server/api)
//	    moved      present if the record was moved to servers; the folder is then no longer written
//	    raft/      log segments (wal), the watermark of the last acknowledged entry, snapshots
//
// A member of a larger cluster (Options.Membership) also has a file "member" with its id and group. ReadOnly replays a
// folder without writing to it, and Memory is a record without a folder.
//
// Begin with Open in node.go and Node.Propose in propose.go. fsm.go connects raft to state.Apply. join.go and admit.go
// are the two sides of joining, and rpc.go carries their messages.
//
// # Durability
//
// Acknowledged commands survive kill -9 and power loss, because a majority of the members syncs the log before Propose
// returns. A torn write at the end of the log loses only that write. Open refuses a log that ends before the watermark,
// is damaged, or was written by a newer novaplan. A hanging disk ends the process, and a failing or full disk stops the
// node.
//
// # Members
//
// Members without a record poll the addresses in RetryJoin. When BootstrapExpect of them see exactly each other, the
// one with the lowest id picks a random group name, collects the others' promises to belong to that group, and
// bootstraps the cluster. Each member stores the group before it promises and never changes it. It accepts only raft
// connections that come from its group and are addressed to its id. Thus no member votes in two clusters, a wiped
// member cannot vote until it is readmitted, and no member answers for the previous owner of its address.
//
// A member that finds a cluster asks the leader to admit it. The leader first removes stale entries with the same id or
// address. It refuses the id of another live member, members of other clusters, and members that do not support the
// record's level; see Node.Down and Node.Err. A new member becomes a voter after ten healthy seconds. A member that is
// silent for ten minutes is removed if at least three voters remain, and is readmitted when it returns. A member that
// an operator removed stays out until its folder is moved away.
//
// Every member polls the status of all others. The results feed Node.Members and the "no leader" errors, and show the
// leader when all members support a higher level, which it then raises.
//
// # Epochs
//
// A leader's raft term is the epoch that it presents to hosts. A leadership (Node.Leadership, Node.Term) starts once
// all earlier entries are applied, and never in a term that the record has already seen. After an archive of another
// cluster is restored, the term is first raised above the archive's.
//
// # Timeouts
//
//	profile    heartbeat  election  lease   commit  call   poll  unhealthy
//	embedded   10 ms      10 ms     10 ms   10 ms
//	LAN        250 ms     250 ms    250 ms  50 ms   2 s    1 s   3 s
//	WAN        2 s        2 s       1 s     200 ms  10 s   3 s   10 s
//
// A log write that takes longer than five seconds (ten if embedded) ends the process. Otherwise a leader with a hanging
// disk would keep sending heartbeats and stall the cluster.
package cluster
