package connect

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api"
	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/reconcile"
)

// Session is a connection to the controller of a folder: one in another process that has the record
// open, or one in this process.
type Session struct {
	*client.Client
	Peer   wire.Identity
	Local  *Controller // nil when another process is asked
	Remote bool        // it is a server's

	dial     func(context.Context) (net.Conn, error) // to the one of this machine
	redialer *redialer                               // nil: the session ends with whom it is to
}

// Close ends the session; a controller in this process ends with it.
func (s *Session) Close() error {
	s.Client.Close()
	switch {
	case s.Local != nil:
		return s.Local.close()
	case s.redialer != nil:
		return s.redialer.close()
	}
	return nil
}

// OpenReader opens a session that only reads: whoever has the record open is asked, else the record is
// replayed. Who just took the record serves it in a moment.
func OpenReader(ctx context.Context, p Location) (*Session, error) {
	if p.Server != nil {
		return p.openServer(ctx)
	}
	for tries := 1; ; tries++ {
		if s := dialOwner(ctx, p); s != nil {
			return s.withRedial(p), nil
		}
		local, err := startReader(ctx, p)
		if err == nil {
			return local.NewSession(), nil
		}
		var locked *cluster.LockedError
		if !errors.As(err, &locked) || tries == maxLockAttempts || ctx.Err() != nil {
			return nil, explainOpenError(err, p, forReading)
		}
	}
}

// maxLockAttempts is how often a record that is locked but not served is looked at; each try waits a while for
// the lock.
const maxLockAttempts = 4

// OpenWriter opens a session that may change things: this process has the record to itself, or a server has it.
// A controller of this process is handed to prepare before anybody else can ask it.
func OpenWriter(
	ctx context.Context, p Location, begin cluster.Options, opts reconcile.Options, prepare ...func(*Controller),
) (*Session, error) {
	if p.Server != nil {
		return p.openServer(ctx)
	}
	if s := dialOwner(ctx, p); s != nil {
		defer s.Close()
		return nil, busyError(s.Peer)
	}
	local, err := startWriter(ctx, p, begin, opts, prepare...)
	if err != nil {
		return nil, explainOpenError(err, p, forWriting)
	}
	return local.NewSession(), nil
}

func busyError(id wire.Identity) error {
	return &wire.Error{
		Code:    api.CodeBusy,
		Message: fmt.Sprintf("another command is running here: novaplan %s (pid %d)", id.Command, id.PID),
		Detail:  []string{"Wait for it to end. Meanwhile novaplan plan, status, explain and console work."},
	}
}

// CheckFleet refuses a spec of another fleet: a wrong branch, or a copied folder.
func (s *Session) CheckFleet(fleet string) error {
	if fleet == s.Peer.Fleet {
		return nil
	}
	return &wire.Error{
		Code:    api.CodeInvalid,
		Message: fmt.Sprintf("this spec is of fleet %q, the record here is of fleet %q", fleet, s.Peer.Fleet),
		Detail: []string{
			"Is this the right branch, the right folder? A fleet can't be renamed: its name stands on every host.",
		},
	}
}

// OpenExisting is like OpenReader, but fails if nothing was ever applied at the location.
func OpenExisting(ctx context.Context, p Location) (*Session, error) {
	if err := p.checkExists(); err != nil {
		return nil, err
	}
	return OpenReader(ctx, p)
}

// OpenShared is take, but for what somebody else may do while a folder is watched: then the process that watches does
// it.
func OpenShared(ctx context.Context, p Location, opts reconcile.Options) (*Session, error) {
	if err := p.checkExists(); err != nil {
		return nil, err
	}
	if p.Server == nil {
		if s := dialOwner(ctx, p); s != nil && s.Peer.Command == "watch" {
			return s, nil
		} else if s != nil {
			_ = s.Close() // nothing was asked of it
		}
	}
	return OpenWriter(ctx, p, cluster.Options{}, opts)
}

// OpenNode opens the record itself, without a controller, for this process alone.
func OpenNode(ctx context.Context, p Location) (*cluster.Node, error) {
	node, err := cluster.Open(ctx, p.RecordDir(), cluster.Options{})
	if err != nil {
		return nil, explainOpenError(err, p, forWriting)
	}
	return node, nil
}

// Executor names who carries out what is approved in a session, "" for this process.
func (s *Session) Executor() string {
	switch {
	case s.Local != nil:
		return ""
	case s.Remote:
		return "the server"
	}
	return "novaplan " + s.Peer.Command
}
