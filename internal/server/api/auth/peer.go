package auth

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	osuser "os/user"
	"strconv"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/platform"
)

// peer is the identity that a connection itself proves.
type peer struct {
	caller Caller
	tls    func() tls.ConnectionState // nil without TLS
}

type peerKey struct{}

// ConnContext stores the identity of a connection's peer in the context. Use it as http.Server.ConnContext.
func ConnContext(ctx context.Context, conn net.Conn) context.Context {
	p := peer{caller: Caller{Kind: Nobody, From: conn.RemoteAddr().String()}}
	if c, ok := conn.(interface{ ConnectionState() tls.ConnectionState }); ok {
		p.tls = c.ConnectionState
	} else if process, err := platform.PeerOf(conn); err == nil {
		p.caller = unixCaller(process)
	} else if !errors.Is(err, platform.ErrNotLocal) {
		p.caller.From = "unix socket"
	}
	return context.WithValue(ctx, peerKey{}, p)
}

// InProcess marks every connection as coming from this process. Use it as http.Server.ConnContext on a pipe.
func InProcess(ctx context.Context, _ net.Conn) context.Context {
	return context.WithValue(ctx, peerKey{}, peer{caller: Caller{Kind: Local, Role: state.Admin, From: "this process"}})
}

// FromMember marks every connection as coming from another member, which the listener must have verified. Use it as
// http.Server.ConnContext. The member's name comes from the connection's Peer method, if it has one.
func FromMember(ctx context.Context, conn net.Conn) context.Context {
	c := Caller{Kind: Member, Role: state.Admin, From: conn.RemoteAddr().String(), Forwarded: true}
	if p, ok := conn.(interface{ Peer() string }); ok {
		c.Name = p.Peer()
	}
	return context.WithValue(ctx, peerKey{}, peer{caller: c})
}

// unixCaller identifies a local process. Root and the user who runs this process are admins.
func unixCaller(process platform.Peer) Caller {
	c := Caller{Kind: Unix, Name: userName(process.User), From: "unix socket, pid " + strconv.Itoa(process.PID)}
	if process.Trusted {
		c.Role = state.Admin
	}
	return c
}

func userName(id string) string {
	if u, err := osuser.LookupId(id); err == nil {
		return u.Username
	}
	return "uid " + id
}
