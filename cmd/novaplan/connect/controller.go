package connect

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api"
	"github.com/novaplan/novaplan/cluster/api/auth"
	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/backend"
	"github.com/novaplan/novaplan/cmd/novaplan/loop"
	"github.com/novaplan/novaplan/cmd/novaplan/secrets"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
)

// Controller is a controller in this process with the API in front of it. The command speaks to it
// through a pipe, other commands through the socket beside the record, both in the same way. Only plans, which
// may be large, it gets from the handler directly.
type Controller struct {
	*reconcile.Controller
	Record   reconcile.Record
	Backend  *backend.Backend
	identity wire.Identity
	Handler  *api.Handler
	pipe     *client.Pipe
	servers  []*http.Server
	closers  []func() error // in the order in which they must be called

	run         func(context.Context) error
	running     sync.WaitGroup
	startOnce   sync.Once
	started     atomic.Bool
	stop        context.CancelFunc // set before begun
	stopRepairs context.CancelFunc // ends the keeping of the fleet; nil: nobody keeps it
	ended       chan error         // tells why run has ended by itself
}

// startReader returns a controller over a replayed record: it plans and explains, and changes nothing.
func startReader(ctx context.Context, p Location) (*Controller, error) {
	st, err := cluster.ReadOnly(ctx, p.RecordDir())
	switch {
	case errors.Is(err, cluster.ErrNoRecord):
		st = p.initialState()
	case err != nil:
		return nil, err
	case st.Mode != p.Mode():
		return nil, fmt.Errorf("%s: %w", p.RecordDir(), cluster.ErrMode)
	}
	w, err := backend.OpenReadOnly(p.backendConfig(st.ClusterID))
	if err != nil {
		return nil, err
	}
	c := newBaseController(reconcile.ReadOnly{At: st}, w, reconcile.Options{}, p)
	c.serve(api.Ports{
		Planner: c.Controller, Inspector: c.Controller, Consoles: c.Controller, ReadOnly: readOnlyReason(p),
	})
	return c, nil
}

// initialState is the record that apply would begin with.
func (p Location) initialState() state.State {
	st, _ := state.Apply(state.State{}, state.Entry{Index: 1, Term: 1, At: time.Now(), Command: state.Command{
		Bootstrap: &state.Bootstrap{ClusterID: uuid.NewString(), Fleet: p.Fleet, Mode: p.Mode(), Level: state.Level},
	}})
	return st
}

// readOnlyReason says why what is planned here could not be applied; empty when it could.
func readOnlyReason(p Location) string {
	for dir := p.RecordDir(); ; dir = filepath.Dir(dir) {
		if _, err := os.Stat(dir); err == nil {
			if !platform.Writable(dir) {
				return dir + " can't be written to"
			}
			return ""
		}
		if dir == filepath.Dir(dir) {
			return ""
		}
	}
}

// startWriter opens the record for this process alone and returns a controller that can change things. It is handed to
// prepare before other processes can ask it.
func startWriter(
	ctx context.Context, p Location, begin cluster.Options, opts reconcile.Options, prepare ...func(*Controller),
) (*Controller, error) {
	begin.Create, begin.Mode = true, p.Mode()
	node, err := cluster.Open(ctx, p.RecordDir(), begin)
	if err != nil {
		return nil, err
	}
	w, err := backend.Open(p.backendConfig(node.State().ClusterID))
	if err != nil {
		return nil, errors.Join(err, node.Close())
	}
	c := NewController(node, w, opts, p)
	c.closers = append(c.closers, node.Close)
	for _, do := range prepare {
		do(c)
	}
	server, err := serveSocket(p, c.Handler)
	if err != nil {
		return nil, errors.Join(err, c.close())
	}
	c.servers = append(c.servers, server)
	return c, nil
}

// Record is a record that both the controller and the API can change.
type Record interface {
	reconcile.Record
	api.Record
}

// NewController returns a controller that carries out plans on an open record. Closing its session closes the
// backend, but not the record.
func NewController(rec Record, w *backend.Backend, opts reconcile.Options, p Location) *Controller {
	opts.Images = w.Images
	c := newBaseController(rec, w, opts, p)
	c.serve(api.Ports{
		Planner: c.Controller, Executor: c, Inspector: c.Controller, Consoles: c.Controller, Record: rec,
		Folder: p.FolderStatus, Standing: c.DriftStatus,
	})
	return c
}

func newBaseController(rec reconcile.Record, w *backend.Backend, opts reconcile.Options, p Location) *Controller {
	opts.Log, opts.Sizes = slog.New(slog.DiscardHandler), w.Sizes
	st := rec.State()
	c := &Controller{
		Controller: reconcile.New(rec, w.Driver, opts), Record: rec, Backend: w, pipe: client.NewPipe(),
		ended: make(chan error, 1),
		identity: wire.Identity{
			Version: p.version, PID: os.Getpid(), Command: p.command,
			Mode: string(st.Mode), Cluster: st.ClusterID, Fleet: st.Fleet,
			Secrets: st.Desired != nil && secrets.InSpec(st.Desired.Spec),
		},
	}
	c.run, c.closers = c.Run, []func() error{c.Controller.Close, w.Close}
	return c
}

// serve answers the API on the pipe and returns the handler.
func (c *Controller) serve(ports api.Ports) {
	ports.Identity = c.identity
	ports.Keys = secrets.Keyring(func() (*seal.Key, error) { return seal.Load(c.identity.Cluster) })
	handler := api.New(ports)
	c.Handler = handler
	server := &http.Server{Handler: handler, ConnContext: auth.InProcess}
	c.servers = append(c.servers, server)
	go func() { _ = server.Serve(c.pipe) }() // ends with close
}

func (c *Controller) NewSession() *Session {
	return &Session{Client: client.New(c.pipe.Dial), Peer: c.identity, Local: c, dial: c.pipe.Dial}
}

// Approve lets the loop begin with the first approval: what an earlier command left open isn't gone on
// with before somebody says so.
func (c *Controller) Approve(ctx context.Context, a planner.Approval) (planner.Approved, error) {
	approved, err := c.Controller.Approve(ctx, a)
	if err == nil && !approved.Stale {
		c.start()
	}
	return approved, err
}

// start begins to carry out what is approved, once. What it ends with is in AwaitOperations's answer too.
func (c *Controller) start() {
	c.startOnce.Do(func() {
		run, stop := context.WithCancel(context.Background())
		c.stop = stop
		c.started.Store(true)
		c.running.Go(func() {
			if err := c.run(run); run.Err() == nil {
				c.ended <- err
			}
		})
	})
}

// Started reports whether the controller has begun to carry out operations.
func (c *Controller) Started() bool { return c.started.Load() }

// Failed delivers the result of the controller's loop if that ends before the session is closed.
func (c *Controller) Failed() <-chan error { return c.ended }

// Halt starts nothing further: nothing is approved to mend the fleet, either.
func (c *Controller) Halt() {
	if c.stopRepairs != nil {
		c.stopRepairs()
	}
	c.Controller.Halt()
}

// Abort is Halt, and asks what runs to end.
func (c *Controller) Abort() {
	c.Halt()
	c.Controller.Abort()
}

// shutdownTimeout bounds how long requests of others may take to end.
const shutdownTimeout = time.Second

// close ends the loop, the API, the connections and the record, in this order.
func (c *Controller) close() error {
	if c.stopRepairs != nil {
		c.stopRepairs()
	}
	if c.started.Load() {
		c.stop()
		c.running.Wait()
	}
	ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	for _, s := range c.servers {
		if s.Shutdown(ctx) != nil {
			_ = s.Close()
		}
	}
	var errs []error
	for _, end := range c.closers {
		errs = append(errs, end())
	}
	return errors.Join(errs...)
}

// EnableDriftControl makes the controller keep the fleet as the spec in force says, beside carrying out what is
// approved. It begins at once, unless an earlier command left operations open: those wait for somebody's word.
func (c *Controller) EnableDriftControl(how driftcontrol.Options) {
	awake, rest := context.WithCancel(context.Background())
	c.stopRepairs = rest
	c.run = func(ctx context.Context) error {
		return loop.RunBoth(ctx, c.Controller.Run, func(ctx context.Context) error {
			keeping, stop := context.WithCancel(ctx)
			defer stop()
			defer context.AfterFunc(awake, stop)()
			err := c.RunDriftController(keeping, how)
			if awake.Err() != nil {
				<-ctx.Done() // what runs is still to be finished
			}
			return err
		})
	}
	if c.Record.State().OpenOperations() == 0 {
		c.start()
	}
}

// RunningOperations lists the operations that have begun.
func RunningOperations(st state.State) (ids []string) {
	for id, op := range st.Operations.All() {
		if op.Phase == state.Running || op.Phase == state.Revoking {
			ids = append(ids, id)
		}
	}
	return ids
}
