// Package libvirt is the driver for real hosts. It speaks libvirt's RPC protocol to their libvirtd over a unix socket,
// TCP, TLS or the user's ssh, and nothing of novaplan runs on the hosts. Start with Driver.Open.
//
// The RPC library has no contexts, deadlines, keepalives or reconnects, so the driver adds them in layers. From the
// bottom up:
//
//   - Package dial parses URIs and opens a net.Conn to a libvirtd.
//   - Package rpcconn guards that connection: it checks and orders packets, and remembers why the connection ended.
//   - Package nbd reads and writes the disks that a QEMU serves, through the tunnel of tunnel.go.
//   - A session is one logged-in connection. session.do runs a call with a context and a deadline. An abandoned call
//     continues in the background until its reply arrives or the session ends.
//   - A supervisor keeps one session to a host alive, with heartbeats and redialling. It also replaces a session that
//     has lost one of the host's modular daemons (subdrivers.go).
//   - A host implements the port, using package domainxml for the XML of domains. Short calls share the supervisor's
//     session. Each stream, migration, managed save and console has a session to itself, because the protocol delivers
//     replies in sequence and one slow reader would stall all others. session_spare.go says which are kept.
//
// Files that share a prefix share a subject: found_* inspect domains and storage that novaplan didn't make, without
// lasting changes, and route_* find the route for a migration's data by experiment. leases* put questions to sanlock.
// ceph_* keep the volumes of Ceph pools, with as few scans as the truth allows; start with ceph_calls.go.
// transfer* carry the bytes of volumes, and volume_stream.go says why libvirt's own streams must stay short.
// pools_hangs.go keeps a pool whose storage hangs from holding up the others. A new call of the storage driver says in
// its context which pool it waits for, with forPool or one of its kin.
//
// errors.go maps every error to a sentinel of the port. A call that was never sent is ErrUnreachable, a change that was
// sent but not answered is ErrUnknown, and package reply interprets libvirt's own errors.
//
// Reads ask the host unless their context allows an older answer; see hypervisor.WithMaxAge and domainCache. A scan of
// a pool opens every file, so volumes are read without one where that gives the same answer; see peekVolume.
package libvirt
