package cluster

import (
	"context"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/novaplan/novaplan/cluster/clustertest"
)

// certifiedConn is a connection that knows whose certificate is at its other end.
type certifiedConn struct {
	net.Conn
	name string
}

// Peer returns the name in the peer's certificate.
func (c certifiedConn) Peer() string { return c.name }

// certifyingNetwork is a network on which all callers present a certificate with the same name.
type certifyingNetwork struct {
	*clustertest.Port
	name string
}

// Listen returns a listener whose connections carry that name.
func (n certifyingNetwork) Listen(protocol string) net.Listener {
	return certifyingListener{n.Port.Listen(protocol), n.name}
}

type certifyingListener struct {
	net.Listener
	name string
}

// Accept wraps the next connection in a certifiedConn.
func (l certifyingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return certifiedConn{c, l.name}, err
}

// TestGreetings checks which peers may open raft connections to each other.
func TestGreetings(t *testing.T) {
	for _, tc := range []struct {
		name               string
		me, mine           string // the caller's ID and group
		you, yours, really string // the callee's ID and group, and the ID that the caller expects
		certificate        string
		want               string // empty if the connection is accepted
	}{
		{"two of a cluster", "a", "g", "b", "g", "b", "a", ""},
		{"another has the address now", "a", "g", "c", "g", "b", "a", `this is member "c", not "b"`},
		{"nobody knows who has the address", "a", "g", "b", "g", "", "a", `not ""`},
		{"another cluster", "a", "g", "b", "h", "b", "a", "another cluster"},
		{"one that was wiped", "a", "g", "b", "", "b", "a", "has not joined"},
		{"a certificate of another", "a", "g", "b", "g", "b", "mallory", `of "mallory"`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			network := clustertest.New()
			caller := newStreamLayer(network.Port("1"), LAN.timing().rpcTimeout, func() (string, string) {
				return tc.me, tc.mine
			}, func(string) string { return tc.really })
			defer caller.Close()
			called := newStreamLayer(certifyingNetwork{network.Port("2"), tc.certificate}, LAN.timing().rpcTimeout,
				func() (string, string) { return tc.you, tc.yours }, nil)
			defer called.Close()
			c, err := caller.Dial("2", 0)
			if err == nil {
				defer c.Close()
			}
			if tc.want == "" && err != nil || tc.want != "" && (err == nil || !strings.Contains(err.Error(), tc.want)) {
				t.Errorf("got %v, want %q", err, tc.want)
			}
		})
	}
}

// TestNobodyAsksInAnothersName checks that a member RPC can't be sent in another member's name.
func TestNobodyAsksInAnothersName(t *testing.T) { synctest.Test(t, askInAnothersName) }

func askInAnothersName(t *testing.T) {
	network := clustertest.New()
	asked := newMemberRPC(certifyingNetwork{network.Port("2"), "mallory"}, LAN.timing().rpcTimeout,
		func(request, net.Conn) response {
			return response{Status: status{ID: "b"}}
		})
	defer asked.Close()
	asks := newMemberRPC(network.Port("1"), LAN.timing().rpcTimeout, nil)
	defer asks.Close()
	ctx, cancel := context.WithTimeout(t.Context(), LAN.timing().rpcTimeout)
	defer cancel()
	a, err := asks.call(ctx, "2", request{Version: rpcVersion, Kind: kindStatus, From: status{ID: "a"}})
	if err != nil || !strings.Contains(a.Refused, "mallory") {
		t.Errorf("%+v, %v", a, err)
	}
	a, err = asks.call(ctx, "2", request{Version: 99, From: status{ID: "mallory"}})
	if err != nil || !strings.Contains(a.Refused, "99") {
		t.Errorf("%+v, %v", a, err)
	}
}
