package connect

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/backend"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/secrets"
	"github.com/novaplan/novaplan/internal/escape"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/spec"
)

// Controller is a controller in this process, together with its API. The command reaches the API through a pipe, and
// other commands through the socket in the record's folder. Large results, such as plans, are taken from Handler
// directly.
type Controller struct {
	*reconcile.Controller
	Record   reconcile.Record
	Backend  *backend.Backend
	identity wire.Identity
	Handler  *api.Handler
	pipe     *client.Pipe
	servers  []*http.Server
	closers  []func() error // called in order

	writeDHCPFiles func() error // nil unless the record is in a folder

	run         func(context.Context) error
	running     sync.WaitGroup
	startOnce   sync.Once
	idle        sync.Mutex // keeps the loop from starting
	started     atomic.Bool
	stop        context.CancelFunc // set before started
	stopRepairs context.CancelFunc // stops the drift controller; nil if there is none
	ended       chan error         // receives the result of run if that ends unasked
}

// startReader replays the record, unless ahead has, and returns a read-only controller for it.
func startReader(ctx context.Context, loc Location, ahead *Preload) (_ *Controller, err error) {
	st, b, ok := ahead.finish(loc)
	if !ok {
		if st, b, err = loadRecordAndHosts(ctx, loc); err != nil {
			return nil, err
		}
	}
	b.Unseal = loc.backendConfig(st.ClusterID).UnsealPreview // Simulated hosts were opened before the id was known.
	c := newBaseController(reconcile.ReadOnly{At: st}, b, reconcile.Options{}, loc)
	c.serve(api.Ports{
		Planner: c.Controller, Inspector: c.Controller, Consoles: c.Controller, ReadOnly: readOnlyReason(loc),
	})
	return c, nil
}

// initialState returns the empty record that a first apply would create.
func (l Location) initialState() state.State {
	st, _ := state.Apply(state.State{}, state.Entry{Index: 1, Term: 1, At: time.Now(), Command: state.Command{
		Bootstrap: &state.Bootstrap{ClusterID: uuid.NewString(), Fleet: l.Fleet, Mode: l.Mode(), Level: state.Level},
	}})
	return st
}

// readOnlyReason returns why a plan could not be applied at this location, or "" if it could.
func readOnlyReason(loc Location) string {
	for dir := loc.RecordDir(); ; dir = filepath.Dir(dir) {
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

// startWriter locks the record and returns a controller that can change it. The prepare functions run before other
// processes can connect.
func startWriter(
	ctx context.Context, loc Location, recordOpts cluster.Options, opts reconcile.Options, prepare ...func(*Controller),
) (*Controller, error) {
	recordOpts.Create, recordOpts.Mode = true, loc.Mode()
	node, err := cluster.Open(ctx, loc.RecordDir(), recordOpts)
	if err != nil {
		return nil, err
	}
	b, err := backend.Open(loc.backendConfig(node.State().ClusterID))
	if err != nil {
		return nil, errors.Join(err, node.Close())
	}
	c := NewController(node, b, opts, loc)
	c.keepDHCPFiles(loc.RecordDir())
	c.closers = append(c.closers, node.Close)
	for _, do := range prepare {
		do(c)
	}
	server, err := serveSocket(loc, c.Handler)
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
func NewController(rec Record, b *backend.Backend, opts reconcile.Options, loc Location) *Controller {
	opts.Images = b.Images
	if b.SweepSources != nil {
		opts.SweepSources = func() { b.SweepSources(rec.State) }
	}
	opts.Seal = func(plain string) (spec.Secret, error) { return secrets.SealText(rec.State(), plain) }
	opts.UnsealFormer = secrets.Open
	c := newBaseController(rec, b, opts, loc)
	c.serve(api.Ports{
		Planner: c.Controller, Executor: c, Inspector: c.Controller, Consoles: c.Controller, Record: rec,
		Folder: loc.FolderStatus, DriftStatus: c.DriftStatus, Tasks: localTasks{c.Tasks()},
		// A command may reach the socket with -addr, such as one in a checkout of a followed branch.
		Sealer: api.SealFunc(opts.Seal),
	})
	return c
}

func newBaseController(rec reconcile.Record, b *backend.Backend, opts reconcile.Options, loc Location) *Controller {
	opts.Log, opts.Sizes, opts.Backups = slog.New(slog.DiscardHandler), b.Sizes, b.Backups
	opts.Switches, opts.Blocklist, opts.Unseal, opts.HostSecret = b.Switches, b.Blocklist, b.Unseal, b.HostSecret
	st := rec.State()
	c := &Controller{
		Controller: reconcile.New(rec, b.Driver, opts), Record: rec, Backend: b, pipe: client.NewPipe(),
		ended: make(chan error, 1),
		identity: wire.Identity{
			Version: loc.version, PID: os.Getpid(), Command: loc.command,
			Mode: string(st.Mode), Cluster: st.ClusterID, Fleet: st.Fleet,
			Secrets: secrets.InRecord(st),
		},
	}
	c.run, c.closers = c.Run, []func() error{c.Controller.Close, b.Close}
	return c
}

// Housekeeping leaves out the merges of snapshots. It also completes a rotation of the key, as a server does by itself.
func (c *Controller) Housekeeping(ctx context.Context) error {
	failed := c.BriefHousekeeping(ctx)
	if c.writeDHCPFiles != nil {
		failed = errors.Join(failed, c.writeDHCPFiles())
	}
	if key, err := seal.Load(c.State().ClusterID); err == nil && len(key.Keys()) > 1 {
		for _, command := range secrets.ResealCommands(key, c.State()) {
			if _, err := c.Record.Propose(ctx, command); err != nil {
				return errors.Join(failed, err)
			}
		}
	}
	return failed
}

// serve creates the API handler and serves it on the pipe.
func (c *Controller) serve(ports api.Ports) {
	ports.Identity, ports.LastObservation, ports.PlanText = c.identity, c.LastObservation, PlanText
	ports.Keys = secrets.Keyring(func() (*seal.Key, error) { return seal.Load(c.identity.Cluster) })
	handler := api.New(ports)
	c.Handler = handler
	server := &http.Server{Handler: handler, ConnContext: auth.InProcess}
	c.servers = append(c.servers, server)
	go func() { _ = server.Serve(c.pipe) }() // Serve returns when the controller is closed.
}

// NewSession returns a session with the controller. Closing the session closes the controller.
func (c *Controller) NewSession() *Session {
	return &Session{Client: client.New(c.pipe.Dial), Peer: c.identity, Local: c, dial: c.pipe.Dial}
}

// Approve commits a plan. The first approval starts the controller's loop, so operations left by an earlier command do
// not resume until the user agrees.
func (c *Controller) Approve(ctx context.Context, a planner.Approval) (planner.Approved, error) {
	approved, err := c.Controller.Approve(ctx, a)
	if err == nil && !approved.Stale {
		c.start()
	}
	return approved, err
}

// StartSite is an approval too, if there is an outage to end.
func (c *Controller) StartSite(ctx context.Context, by string) (planner.SiteResult, error) {
	if c.State().Site == nil {
		return planner.SiteResult{}, nil
	}
	if err := c.ReleaseSite(ctx, by); err != nil { // Operations that resumed during the hold would be parked again.
		return planner.SiteResult{}, err
	}
	c.start()
	return c.Controller.StartSite(ctx, by)
}

// start starts the controller's loop unless it has been started. Callers that wait for operations also see its error.
func (c *Controller) start() {
	c.startOnce.Do(func() {
		c.idle.Lock()
		defer c.idle.Unlock()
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

// EndCancelled implements api.IdleExecutor.
func (c *Controller) EndCancelled(ctx context.Context) error {
	c.idle.Lock()
	defer c.idle.Unlock()
	if c.Started() {
		return nil
	}
	return c.Controller.EndCancelled(ctx)
}

// Started reports whether the controller has begun to carry out operations.
func (c *Controller) Started() bool { return c.started.Load() }

// Failed delivers the result of the controller's loop if that ends before the session is closed.
func (c *Controller) Failed() <-chan error { return c.ended }

// Halt stops starting operations, and stops approving repairs.
func (c *Controller) Halt() {
	if c.stopRepairs != nil {
		c.stopRepairs()
	}
	c.Controller.Halt()
}

// Abort is like Halt, and also asks running operations to end.
func (c *Controller) Abort() {
	c.Halt()
	c.Controller.Abort()
}

// shutdownTimeout limits how long close waits for the requests of other commands.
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

// EnableDriftControl makes the controller also repair drift. It starts at once, unless an earlier command left
// operations open; those wait for an approval.
func (c *Controller) EnableDriftControl(opts driftcontrol.Options) {
	repairing, stopRepairs := context.WithCancel(context.Background())
	c.stopRepairs = stopRepairs
	c.run = func(ctx context.Context) error {
		return c.Watch(ctx, func(ctx context.Context) error {
			driftCtx, stop := context.WithCancel(ctx)
			defer stop()
			defer context.AfterFunc(repairing, stop)()
			err := c.RunDriftController(driftCtx, opts)
			if repairing.Err() != nil {
				<-ctx.Done() // Let running operations finish.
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

// PlanText implements api.Ports.PlanText: it returns the output of novaplan plan, without colours.
func PlanText(p *wire.Plan, opts api.PlanTextOptions) string {
	var text strings.Builder
	// A strings.Builder never fails.
	_ = render.Plan(&text, p, render.Options{Wide: opts.Wide, Chosen: opts.Chosen, Parallel: opts.Parallel})
	return escape.Text(text.String())
}
