package main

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
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile"
)

// controller is a controller in this process with the API in front of it. The command speaks to it
// through a pipe, other commands through the socket beside the record, both in the same way. Only plans, which
// may be large, it gets from the handler directly.
type controller struct {
	*reconcile.Controller
	record   reconcile.Record
	world    *world
	identity wire.Identity
	handler  *api.Handler
	pipe     *client.Pipe
	servers  []*http.Server
	closers  []func() error // in the order in which they must be called

	run     func(context.Context) error
	running sync.WaitGroup
	begin   sync.Once
	begun   atomic.Bool
	stop    context.CancelFunc // set before begun
	rest    context.CancelFunc // ends the keeping of the fleet; nil: nobody keeps it
	ended   chan error         // tells why run has ended by itself
}

// newReader returns a controller over a replayed record: it plans and explains, and changes nothing.
func newReader(ctx context.Context, p place) (*controller, error) {
	st, err := cluster.ReadOnly(ctx, p.record())
	switch {
	case errors.Is(err, cluster.ErrNoRecord):
		st = p.beginning()
	case err != nil:
		return nil, err
	case st.Mode != p.mode():
		return nil, fmt.Errorf("%s: %w", p.record(), cluster.ErrMode)
	}
	w, err := openWorldReadOnly(p.backendConfig(st.ClusterID))
	if err != nil {
		return nil, err
	}
	c := newController(reconcile.ReadOnly{At: st}, w, reconcile.Options{}, p)
	c.serve(api.Ports{Planner: c.Controller, Inspector: c.Controller, Consoles: c.Controller, ReadOnly: whyReadOnly(p)})
	return c, nil
}

// beginning is the record that apply would begin with.
func (p place) beginning() state.State {
	st, _ := state.Apply(state.State{}, state.Entry{Index: 1, Term: 1, At: time.Now(), Command: state.Command{
		Bootstrap: &state.Bootstrap{ClusterID: uuid.NewString(), Fleet: p.fleet, Mode: p.mode(), Level: state.Level},
	}})
	return st
}

// whyReadOnly says why what is planned here could not be applied; empty when it could.
func whyReadOnly(p place) string {
	for dir := p.record(); ; dir = filepath.Dir(dir) {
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

// newWriter opens the record for this process alone and returns a controller that can change things. It is handed to
// prepare before other processes can ask it.
func newWriter(
	ctx context.Context, p place, begin cluster.Options, opts reconcile.Options, prepare ...func(*controller),
) (*controller, error) {
	begin.Create, begin.Mode = true, p.mode()
	node, err := cluster.Open(ctx, p.record(), begin)
	if err != nil {
		return nil, err
	}
	w, err := openWorld(p.backendConfig(node.State().ClusterID))
	if err != nil {
		return nil, errors.Join(err, node.Close())
	}
	c := newWritingController(node, w, opts, p)
	c.closers = append(c.closers, node.Close)
	for _, do := range prepare {
		do(c)
	}
	server, err := listen(p, c.handler)
	if err != nil {
		return nil, errors.Join(err, c.close())
	}
	c.servers = append(c.servers, server)
	return c, nil
}

// writableRecord is a record that both the controller and the API can change.
type writableRecord interface {
	reconcile.Record
	api.Record
}

// newWritingController returns a controller that carries out plans on an open record. Closing its session closes the
// backend, but not the record.
func newWritingController(rec writableRecord, w *world, opts reconcile.Options, p place) *controller {
	opts.Images = w.images
	c := newController(rec, w, opts, p)
	c.serve(api.Ports{
		Planner: c.Controller, Executor: c, Inspector: c.Controller, Consoles: c.Controller, Record: rec,
		Folder: p.folder, Standing: c.Standing,
	})
	return c
}

func newController(rec reconcile.Record, w *world, opts reconcile.Options, p place) *controller {
	opts.Log, opts.Sizes = slog.New(slog.DiscardHandler), w.sizes
	st := rec.State()
	c := &controller{
		Controller: reconcile.New(rec, w.driver, opts), record: rec, world: w, pipe: client.NewPipe(),
		ended: make(chan error, 1),
		identity: wire.Identity{
			Version: p.version, PID: os.Getpid(), Command: p.command,
			Mode: string(st.Mode), Cluster: st.ClusterID, Fleet: st.Fleet,
			Secrets: st.Desired != nil && hasSecrets(st.Desired.Spec),
		},
	}
	c.run, c.closers = c.Run, []func() error{c.Controller.Close, w.close}
	return c
}

// serve answers the API on the pipe and returns the handler.
func (c *controller) serve(ports api.Ports) {
	ports.Identity = c.identity
	ports.Keys = keyring(func() (*seal.Key, error) { return seal.Load(c.identity.Cluster) })
	handler := api.New(ports)
	c.handler = handler
	server := &http.Server{Handler: handler, ConnContext: auth.InProcess}
	c.servers = append(c.servers, server)
	go func() { _ = server.Serve(c.pipe) }() // ends with close
}

func (c *controller) session() *session {
	return &session{Client: client.New(c.pipe.Dial), identity: c.identity, local: c, connect: c.pipe.Dial}
}

// Approve lets the loop begin with the first approval: what an earlier command left open isn't gone on
// with before somebody says so.
func (c *controller) Approve(ctx context.Context, a planner.Approval) (planner.Approved, error) {
	approved, err := c.Controller.Approve(ctx, a)
	if err == nil && !approved.Stale {
		c.start()
	}
	return approved, err
}

// start begins to carry out what is approved, once. What it ends with is in Settle's answer too.
func (c *controller) start() {
	c.begin.Do(func() {
		run, stop := context.WithCancel(context.Background())
		c.stop = stop
		c.begun.Store(true)
		c.running.Go(func() {
			if err := c.run(run); run.Err() == nil {
				c.ended <- err
			}
		})
	})
}

// Started reports whether the controller has begun to carry out operations.
func (c *controller) Started() bool { return c.begun.Load() }

// Failed delivers the result of the controller's loop if that ends before the session is closed.
func (c *controller) Failed() <-chan error { return c.ended }

// Halt starts nothing further: nothing is approved to mend the fleet, either.
func (c *controller) Halt() {
	if c.rest != nil {
		c.rest()
	}
	c.Controller.Halt()
}

// Abort is Halt, and asks what runs to end.
func (c *controller) Abort() {
	c.Halt()
	c.Controller.Abort()
}

// closeWait bounds how long requests of others may take to end.
const closeWait = time.Second

// close ends the loop, the API, the connections and the record, in this order.
func (c *controller) close() error {
	if c.rest != nil {
		c.rest()
	}
	if c.begun.Load() {
		c.stop()
		c.running.Wait()
	}
	ctx, cancel := context.WithTimeout(context.Background(), closeWait)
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
