package cluster

import (
	"context"
	"net"
	"time"
)

// Network connects members through one port and authenticates both ends of every connection. If a connection has a
// method Peer() string, that names the member in the remote certificate, and is checked to prevent impersonation.
type Network interface {
	Address() string                     // of this member, as others dial it
	Listen(protocol string) net.Listener // incoming connections of members that speak protocol
	Dial(ctx context.Context, address, protocol string) (net.Conn, error)
}

// The protocols between members.
const (
	ProtocolRaft   = "novaplan-raft/1"   // the log: elections, entries, snapshots
	ProtocolMember = "novaplan-member/1" // membership: status, bootstrap, joining
)

// Profile names a set of timeouts for the network between the members.
type Profile string

// The profiles. All members of a cluster use the same.
const (
	LAN Profile = "lan" // round trips of a few milliseconds: a dead leader is replaced within about half a second
	WAN Profile = "wan" // round trips up to 150 ms: within about five seconds
)

// MaxReportBytes limits Membership.Report, which travels with every message between members.
const MaxReportBytes = 12 << 10

// Membership configures a Node as a member of a cluster.
type Membership struct {
	ID      string // of this member; its certificate is bound to it
	Network Network
	Profile Profile // "": LAN
	// BootstrapExpect is the number of members without a record that must see each other to bootstrap the cluster. It
	// must be equal on all of them. With 0 this member only joins. With 1 it bootstraps alone, unless a member in
	// RetryJoin already has a cluster.
	BootstrapExpect int
	RetryJoin       []string // addresses of members to poll; may include this member's own
	// Restore is the path of an archive written by Save. If this member has no record yet, it starts a new cluster from
	// the archive, which the others then join. The first term is above every epoch in the archive.
	Restore string
	Version string // of this novaplan, for MemberInfo
	// Certificate describes this member's certificate, for MemberInfo. It may be nil.
	Certificate func() CertificateInfo
	// Keys returns the names of this member's keys for secrets, the sealing key first, for MemberInfo. It must not
	// block, and may be nil.
	Keys func() []string
	// Report returns JSON of at most MaxReportBytes that this member tells the others, for MemberInfo. It must not
	// block, and may be nil.
	Report func() []byte
	// Prefer returns the ids of the members that a handover without a target tries first. It may be nil.
	Prefer func([]MemberInfo) []string
	// Answer answers another member's AskMembers; see reconcile.Controller.AnswerMember. It may be nil.
	Answer func(ctx context.Context, question []byte) []byte

	tune func(*timing) // for tests
}

// timing holds the timeouts and intervals of a profile.
type timing struct {
	heartbeat, election, lease time.Duration // raft's; election and lease count from the last heartbeat
	commit                     time.Duration // how soon followers of an idle leader learn the commit index
	rpcTimeout                 time.Duration // limit on one call to another member
	pollInterval               time.Duration // time between status requests
	unhealthyAfter             time.Duration // silence after which a member is unhealthy
	promoteAfter               time.Duration // how long a new member must be healthy before it votes
	removeAfter                time.Duration // silence after which a member is removed, if enough remain
	diskLimit                  time.Duration // a write to the disk that takes longer ends the process
	compactInterval            time.Duration // time between checks whether a snapshot is due
}

// timing returns a profile's figures. The raft figures of LAN were measured: a new leader after 0.5 s, 0.7 s at most,
// without false alarms on a busy machine; WAN leaves room for several round trips of 150 ms.
func (p Profile) timing() timing {
	t := timing{
		heartbeat: 250 * time.Millisecond, election: 250 * time.Millisecond, lease: 250 * time.Millisecond,
		commit: 50 * time.Millisecond, rpcTimeout: 2 * time.Second, pollInterval: time.Second,
		unhealthyAfter: 3 * time.Second,
		promoteAfter:   10 * time.Second, removeAfter: 10 * time.Minute, diskLimit: 5 * time.Second,
		compactInterval: snapshotInterval,
	}
	if p == WAN {
		t.heartbeat, t.election, t.lease = 2*time.Second, 2*time.Second, time.Second
		t.commit, t.rpcTimeout, t.pollInterval, t.unhealthyAfter = 200*time.Millisecond, 10*time.Second, 3*time.Second,
			10*time.Second
	}
	return t
}

// MemberInfo describes a member as this node sees it.
type MemberInfo struct {
	ID      string
	Address string
	Voter   bool // false: a newcomer that isn't stable yet
	Leader  bool
	Healthy bool   // it was heard from lately, hears the leader, and is not far behind
	Problem string // why it isn't healthy
	// LastContact is the time since the member last answered. It is 0 for this member, and negative if it never
	// answered.
	LastContact time.Duration
	Applied     uint64 // index of the last command it has applied
	Version     string
	Level       uint32   // the highest state.Level it supports; 0: not known
	Keys        []string // names of its keys for secrets, the sealing key first; empty if none or unknown
	CertificateInfo

	Report       []byte        // its Membership.Report; empty if it has none
	ClockProblem string        // see Node.ClockProblem
	Uptime       time.Duration // at its last answer; 0 if it is not known
	WasStopped   bool          // its last word was Node.AnnounceStop
}

// CertificateInfo is what a member tells of its certificate. It is zero without TLS.
type CertificateInfo struct {
	CertificateEnds  time.Time `json:"certificate_ends,omitzero"`
	AuthorityEnds    time.Time `json:"authority_ends,omitzero"`
	CertificateNames []string  `json:"certificate_names,omitempty"` // by which other machines call it
}
