package cluster

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"
)

// rpcVersion is the version of ProtocolMember's messages. Unknown fields are ignored, so that members of neighbouring
// releases understand each other.
const (
	rpcVersion      = 1
	maxMessageBytes = 64 << 10 // bytes of one message: 4 bytes of length, big endian, then JSON
)

// requestKind selects the handler of a request.
type requestKind string

const (
	kindStatus  requestKind = "status"  // asks for the receiver's status
	kindPromise requestKind = "promise" // asks the receiver to commit to a group before bootstrap
	kindJoin    requestKind = "join"    // asks the leader to admit the sender
	kindRemoved requestKind = "removed" // notifies the receiver that an operator removed it
	kindTokens  requestKind = "tokens"  // reports used tokens to the leader
	kindAsk     requestKind = "ask"     // puts a question to the receiver's Membership.Answer
)

// request is a message from one member to another.
type request struct {
	Version  int         `json:"version"`
	Kind     requestKind `json:"kind"`
	From     status      `json:"from"`
	Group    string      `json:"group,omitempty"`    // for kindPromise and kindRemoved
	Tokens   []string    `json:"tokens,omitempty"`   // token ids, for kindTokens
	Question []byte      `json:"question,omitempty"` // for kindAsk
}

// response is the reply to a request.
type response struct {
	Status  status `json:"status"`
	Refused string `json:"refused,omitempty"` // the reason for a permanent rejection
	Later   string `json:"later,omitempty"`   // the reason for a temporary rejection
	Answer  []byte `json:"answer,omitempty"`  // to kindAsk
}

// status is a member's description of itself.
type status struct {
	ID      string `json:"id"`
	Address string `json:"address"`
	Boot    string `json:"boot"`  // random per run, to distinguish processes with one id
	Group   string `json:"group"` // "" until it joins a cluster
	Begun   bool   `json:"begun"` // it has a log
	Expect  int    `json:"expect,omitempty"`
	// Sees is the result of bootstrapCandidates. Only members without a log set it.
	Sees      []string      `json:"sees,omitempty"`
	Level     uint32        `json:"level"` // the highest that it supports
	Version   string        `json:"version,omitempty"`
	Keys      []string      `json:"keys,omitempty"`       // names of its keys for secrets, never the keys
	ClusterID string        `json:"cluster_id,omitempty"` // of the record
	Leads     bool          `json:"leads,omitempty"`
	Leader    string        `json:"leader,omitempty"` // address
	LastTerm  uint64        `json:"last_term"`        // of its newest entry
	LastIndex uint64        `json:"last_index"`
	Applied   uint64        `json:"applied"` // index of the newest command in its State
	Contact   time.Duration `json:"contact"` // since it heard from the leader; -1: never
	Servers   []server      `json:"servers"` // the configuration as it knows it

	CertificateInfo
	Report   json.RawMessage `json:"report,omitempty"`
	Clock    time.Time       `json:"clock,omitzero"`
	Stepped  bool            `json:"stepped,omitempty"` // its clock has, and the record may not know
	Uptime   time.Duration   `json:"uptime,omitempty"`
	Stopping bool            `json:"stopping,omitempty"` // it was told to stop
}

// server is one entry of a raft configuration.
type server struct {
	ID      string `json:"id"`
	Address string `json:"address"`
	Voter   bool   `json:"voter"`
}

// findServer looks up a member in the reported configuration.
func (s *status) findServer(id string) (server, bool) {
	for _, m := range s.Servers {
		if m.ID == id {
			return m, true
		}
	}
	return server{}, false
}

// memberRPC is the client and server of ProtocolMember.
type memberRPC struct {
	network     Network
	listener    net.Listener
	idleTimeout time.Duration // idle time after which an incoming connection is closed
	handle      func(request, net.Conn) response
	running     sync.WaitGroup
	conns       connSet

	mu        sync.Mutex
	peerConns map[string]*peerConn // by address
}

// peerConn is a reusable connection to a member. It carries one request at a time.
type peerConn struct {
	turn chan struct{} // a lock that can be awaited in a select
	conn net.Conn
}

func newMemberRPC(network Network, idle time.Duration, handle func(request, net.Conn) response) *memberRPC {
	r := &memberRPC{
		network: network, listener: network.Listen(ProtocolMember), idleTimeout: idle, handle: handle,
		peerConns: map[string]*peerConn{},
	}
	r.running.Go(r.serve)
	return r
}

func (r *memberRPC) serve() {
	for {
		c, err := r.listener.Accept()
		if err != nil {
			return
		}
		r.running.Go(func() {
			if tracked := r.conns.add(c); tracked != nil {
				defer tracked.Close()
				r.serveConn(tracked)
			}
		})
	}
}

// serveConn answers requests until the connection fails, closes or is idle for too long.
func (r *memberRPC) serveConn(c net.Conn) {
	for {
		if c.SetDeadline(time.Now().Add(r.idleTimeout)) != nil {
			return
		}
		var req request
		if readMessage(c, &req) != nil {
			return
		}
		resp := response{}
		if req.Version != rpcVersion {
			resp.Refused = fmt.Sprintf("member protocol %d is not known here, %d is", req.Version, rpcVersion)
		} else if err := verifyPeer(c, req.From.ID); err != nil {
			resp.Refused = err.Error()
		} else {
			resp = r.handle(req, c)
		}
		if c.SetDeadline(time.Now().Add(r.idleTimeout)) != nil || writeMessage(c, resp) != nil {
			return
		}
	}
}

// call sends a request to the member at an address and returns the response, reusing an open connection.
func (r *memberRPC) call(ctx context.Context, address string, req request) (response, error) {
	pc := r.connTo(address)
	select {
	case <-pc.turn:
	case <-ctx.Done():
		return response{}, ctx.Err()
	}
	defer func() { pc.turn <- struct{}{} }()
	reused := pc.conn != nil
	resp, err := r.roundTrip(ctx, pc, address, req)
	if err != nil && reused && ctx.Err() == nil { // the peer may have restarted, so retry on a new connection
		resp, err = r.roundTrip(ctx, pc, address, req)
	}
	if err != nil {
		return response{}, fmt.Errorf("member at %s: %w", address, err)
	}
	return resp, nil
}

func (r *memberRPC) connTo(address string) *peerConn {
	r.mu.Lock()
	defer r.mu.Unlock()
	pc := r.peerConns[address]
	if pc == nil {
		pc = &peerConn{turn: make(chan struct{}, 1)}
		pc.turn <- struct{}{}
		r.peerConns[address] = pc
	}
	return pc
}

func (r *memberRPC) roundTrip(
	ctx context.Context, pc *peerConn, address string, req request,
) (resp response, err error) {
	if pc.conn == nil {
		c, err := r.network.Dial(ctx, address, ProtocolMember)
		if err != nil {
			return resp, err
		}
		tracked := r.conns.add(c)
		if tracked == nil {
			return resp, net.ErrClosed
		}
		pc.conn = tracked
	}
	deadline, _ := ctx.Deadline()
	err = pc.conn.SetDeadline(deadline)
	if err == nil {
		err = writeMessage(pc.conn, req)
	}
	if err == nil {
		err = readMessage(pc.conn, &resp)
	}
	if err == nil && resp.Status.ID != "" {
		err = verifyPeer(pc.conn, resp.Status.ID)
	}
	if err != nil {
		err = errors.Join(err, pc.conn.Close())
		pc.conn = nil
	}
	return resp, err
}

// Close closes the listener and all connections. Calls in flight fail.
func (r *memberRPC) Close() error {
	err := r.listener.Close()
	r.conns.close()
	r.running.Wait()
	return err
}

func writeMessage(w io.Writer, v any) error {
	data, err := json.Marshal(v)
	if err != nil {
		return err
	}
	if len(data) > maxMessageBytes {
		return fmt.Errorf("a message of %d bytes", len(data))
	}
	_, err = w.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(data))), data...))
	return err
}

func readMessage(r io.Reader, v any) error {
	var length [4]byte
	if _, err := io.ReadFull(r, length[:]); err != nil {
		return err
	}
	n := binary.BigEndian.Uint32(length[:])
	if n > maxMessageBytes {
		return fmt.Errorf("a message of %d bytes", n)
	}
	data := make([]byte, n)
	if _, err := io.ReadFull(r, data); err != nil {
		return err
	}
	return json.NewDecoder(bytes.NewReader(data)).Decode(v)
}
