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

// peer is who is at the other end of a connection, as far as the connection itself says.
type peer struct {
	caller Caller
	tls    func() tls.ConnectionState // nil: no TLS
}

type peerKey struct{}

// ConnContext notes who is at the other end of a connection; it is for http.Server.ConnContext.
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

// InProcess says that whoever connects is this process; it is for http.Server.ConnContext of a pipe.
func InProcess(ctx context.Context, _ net.Conn) context.Context {
	return context.WithValue(ctx, peerKey{}, peer{caller: Caller{Kind: Local, Role: state.Admin, From: "this process"}})
}

// FromMember says that another member is at the other end, as the port that the connection came through has made sure;
// it is for http.Server.ConnContext. A connection that knows which member has a method Peer.
func FromMember(ctx context.Context, conn net.Conn) context.Context {
	c := Caller{Kind: Member, Role: state.Admin, From: conn.RemoteAddr().String(), Passed: true}
	if p, ok := conn.(interface{ Peer() string }); ok {
		c.Name = p.Peer()
	}
	return context.WithValue(ctx, peerKey{}, peer{caller: c})
}

// unixCaller is a process of this machine. Who runs this process, and root, may do everything.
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
