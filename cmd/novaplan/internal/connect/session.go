package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/reconcile"
)

// Session is a connection to the controller of a record, in this process or another.
type Session struct {
	*client.Client
	Peer   wire.Identity
	Local  *Controller // nil if the controller is in another process
	Remote bool        // the controller is a server's
	Stack  string      // the stack that requests are about; "" for the whole fleet, or if it has only one
	Tenant string      // the same, but "" for the host stack

	dial     func(context.Context) (net.Conn, error) // connects to a controller on this machine
	redialer *redialer                               // nil if the session ends with its peer
	waits    *cli.Waits                              // nil if the controller is in this process, and reports by itself
}

// Status returns the fleet's status without its backups and snapshots, which in time become most of it. A command that
// needs those asks for them through WithBackups.
func (s *Session) Status(ctx context.Context, req wire.StatusRequest) (*wire.Status, error) {
	return s.WithBackups(NoBackups()).Status(ctx, req)
}

// NoBackups returns the filter for a command that needs neither backups nor snapshots.
func NoBackups() wire.BackupFilter { return wire.BackupFilter{None: true, NoSnapshots: true} }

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

// OpenReader opens a read-only session with the server or the process that holds the record. If there is neither, it
// replays the record in this process. It retries when the record is locked, because a new owner needs a moment to start
// serving.
func OpenReader(ctx context.Context, loc Location) (*Session, error) {
	return OpenPreloaded(ctx, loc, nil)
}

// OpenPreloaded is like OpenReader, and uses what ahead has read if that is still the record.
func OpenPreloaded(ctx context.Context, loc Location, ahead *Preload) (*Session, error) {
	defer ahead.Stop()
	if loc.Server != nil {
		return loc.openServer(ctx)
	}
	s, err := openLocalReader(ctx, loc, ahead, maxLockAttempts)
	if err != nil || s.Local != nil {
		return s, err
	}
	return s.withRedial(loc).withWaits(loc.cli), nil
}

// openLocalReader connects to the command that holds a folder's record, or else replays that record.
func openLocalReader(ctx context.Context, loc Location, ahead *Preload, attempts int) (*Session, error) {
	if err := cmp.Or(loc.checkNotMoved(), loc.checkLocalStack()); err != nil {
		return nil, err
	}
	for tries := 1; ; tries++ {
		if s := dialOwner(ctx, loc); s != nil {
			return s.unlessBelowFloor(ctx)
		}
		local, err := startReader(ctx, loc, ahead)
		if err == nil {
			return local.NewSession(), nil
		}
		var locked *cluster.LockedError
		if !errors.As(err, &locked) || tries == attempts || ctx.Err() != nil {
			return nil, explainOpenError(err, loc, forReading)
		}
	}
}

// maxLockAttempts limits the attempts on a record that is locked but not served. Each one waits briefly for the lock.
const maxLockAttempts = 4

// OpenWriter opens a session that can make changes, with a server or by locking the record for this process. It fails
// if another command holds the record. A local controller is passed to prepare before other processes can connect.
func OpenWriter(
	ctx context.Context, loc Location, recordOpts cluster.Options, opts reconcile.Options, prepare ...func(*Controller),
) (*Session, error) {
	if loc.Server != nil {
		return loc.openServer(ctx)
	}
	if err := loc.checkLocalStack(); err != nil {
		return nil, err
	}
	if s := dialOwner(ctx, loc); s != nil {
		defer s.Close()
		return nil, busyError(s.Peer)
	}
	local, err := startWriter(ctx, loc, recordOpts, opts, prepare...)
	if err != nil {
		return nil, explainOpenError(err, loc, forWriting)
	}
	return local.NewSession(), nil
}

func busyError(id wire.Identity) error {
	advice := "Wait for it to end."
	switch id.Command {
	case "watch":
		advice = "It applies what you save. To apply anything else, end it first."
	case "web":
		advice = "Wait until it has done what was approved on its page. It need not end."
	}
	return &wire.Error{
		Code:    wire.CodeBusy,
		Message: fmt.Sprintf("another command is running here: novaplan %s (pid %d)", id.Command, id.PID),
		Detail:  []string{advice + " Meanwhile novaplan plan, status, explain and console work."},
	}
}

// CheckFleet refuses a spec of another fleet, which suggests a wrong branch or a copied folder.
func (s *Session) CheckFleet(fleet string) error {
	if fleet == s.Peer.Fleet {
		return nil
	}
	return &wire.Error{
		Code:    wire.CodeInvalid,
		Message: fmt.Sprintf("this spec is of fleet %q, the record here is of fleet %q", fleet, s.Peer.Fleet),
		Detail: []string{
			"Is this the right branch, the right folder? A fleet can't be renamed: its name is stored on every host.",
		},
	}
}

// OpenExisting is like OpenReader, but fails if nothing was ever applied at the location.
func OpenExisting(ctx context.Context, loc Location) (*Session, error) {
	if err := loc.checkExists(ctx); err != nil {
		return nil, err
	}
	return OpenReader(ctx, loc)
}

// OpenShared is like OpenWriter for an existing record, but if novaplan watch holds the record, it connects to that
// process instead of failing.
func OpenShared(ctx context.Context, loc Location, opts reconcile.Options) (*Session, error) {
	if err := loc.checkExists(ctx); err != nil {
		return nil, err
	}
	if loc.Server == nil && loc.checkLocalStack() == nil {
		if s := dialOwner(ctx, loc); s != nil && s.Peer.Command == "watch" {
			return s.unlessBelowFloor(ctx)
		} else if s != nil {
			_ = s.Close() // The session was not used.
		}
	}
	return OpenWriter(ctx, loc, cluster.Options{}, opts)
}

// OpenNode opens the record itself, without a controller, for this process alone.
func OpenNode(ctx context.Context, loc Location) (*cluster.Node, error) {
	node, err := cluster.Open(ctx, loc.RecordDir(), cluster.Options{})
	if err != nil {
		return nil, explainOpenError(err, loc, forWriting)
	}
	return node, nil
}

// Executor names the process that carries out approved plans, or returns "" for this one.
func (s *Session) Executor() string {
	switch {
	case s.Local != nil:
		return ""
	case s.Remote:
		return "the server"
	}
	return "novaplan " + s.Peer.Command
}
