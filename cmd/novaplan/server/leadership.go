package server

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cmd/novaplan/backend"
	"github.com/novaplan/novaplan/cmd/novaplan/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/loop"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
)

// Pauses of the leader's loop.
const (
	// until the hosts are tried again: the leader before us may still hold them
	backendRetryDelay = 100 * time.Millisecond
	restartDelay      = 250 * time.Millisecond // after a loop that ended though we still lead
	abortTimeout      = time.Minute            // until operations that were told to end have
)

// followLeadership makes this member act whenever it leads, until ctx ends or the node is down. Between two leaderships
// it only looks.
func (s *server) followLeadership(ctx context.Context) error {
	if err := s.awaitRecord(ctx); err != nil {
		return err
	}
	s.activateFollower()
	s.serveAPI()
	aside, stop := context.WithCancel(ctx)
	var beside sync.WaitGroup
	defer beside.Wait()
	defer stop()
	beside.Go(func() { s.countOperations(aside) })
	beside.Go(func() { s.watchSpec(aside) })
	beside.Go(func() { s.tokenUses.Run(aside) })
	beside.Go(func() { s.runArchiver(aside) })
	for {
		_, lost, err := s.node.Leadership(ctx)
		if err != nil {
			return err
		}
		s.metrics.Elected()
		s.lead(ctx, lost)
		s.resetSpecVerdict()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		s.notify.send("STATUS=following")
		s.activateFollower()
	}
}

// countOperations counts what operations come to, until ctx ends.
func (s *server) countOperations(ctx context.Context) {
	for p := range s.backend.Follow(ctx) {
		if p.Operation.Phase.Final() {
			s.metrics.OperationEnded(&p.Operation)
		}
	}
}

// awaitRecord waits until the cluster has one: a newcomer has to find the others first.
func (s *server) awaitRecord(ctx context.Context) error {
	for {
		changes := s.node.Changes()
		if s.node.State().Level > 0 {
			return nil
		}
		s.notify.send("STATUS=waiting for the other members")
		select {
		case <-changes:
		case <-s.node.Down():
			return s.node.Err()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// activateFollower replaces the active controller with one that only observes. If the hosts cannot be opened, the
// member goes without a controller: a follower has no reason to wait for them.
func (s *server) activateFollower() {
	s.activate(nil)
	w, err := backend.OpenReadOnly(s.backendConfig())
	if err != nil {
		s.log.Warn("the hosts can't be opened", "error", err)
		return
	}
	s.activate(newActiveController(s.node, w, s.controllerOptions(), roleFollower))
}

// activateLeader replaces the active controller with one that carries out operations. It retries until the hosts can
// be opened, and returns nil if ctx ends first.
func (s *server) activateLeader(ctx context.Context) *activeController {
	s.activate(nil)
	conf := s.backendConfig()
	for logged := false; ; logged = true {
		w, err := backend.Open(conf)
		if err == nil {
			next := newActiveController(s.node, w, s.controllerOptions(), roleLeader)
			s.activate(next)
			return next
		}
		if !logged {
			s.log.Warn("the hosts can't be opened", "error", err)
		}
		if loop.Sleep(ctx, backendRetryDelay) != nil {
			return nil
		}
	}
}

// activate installs next, which may be nil, and closes the previous controller.
func (s *server) activate(next *activeController) {
	if err := s.controllers.replace(next); err != nil {
		s.log.Warn("close hosts", "error", err)
	}
}

// lead carries operations out until the leadership is lost or ctx ends. Each round has a controller of its
// own: it knows nothing of the hosts but what it has seen itself.
func (s *server) lead(ctx context.Context, lost <-chan struct{}) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	go func() {
		select {
		case <-lost:
			stop()
		case <-ctx.Done():
		}
	}()
	for ctx.Err() == nil {
		held := s.activateLeader(ctx)
		if held == nil {
			return
		}
		s.notify.send("STATUS=leading")
		err := s.runController(ctx, held)
		if ctx.Err() != nil {
			return
		}
		s.log.Warn("the controller's loop ended, it begins again", "error", err)
		_ = loop.Sleep(ctx, restartDelay) // the loop looks at ctx
	}
}

// errAborted ends a loop whose operations were told to end.
var errAborted = errors.New("operations were aborted")

func (s *server) runController(ctx context.Context, held *activeController) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	go func() {
		select {
		case <-held.aborted:
			wait, done := context.WithTimeout(ctx, abortTimeout)
			defer done()
			// what doesn't end is left to the next controller
			_ = held.AwaitOperations(wait, connect.RunningOperations(s.node.State()))
			stop(errAborted)
		case <-ctx.Done():
		}
	}()
	err := s.runLoops(ctx, held)
	return cmp.Or(context.Cause(ctx), err)
}

func (s *server) controllerOptions() reconcile.Options {
	return reconcile.Options{Log: s.log, Endpoint: s.port.Address()}
}

// finishOperations lets what is under way end, for a while, and then ends the loop. What isn't done by then is left
// to the next leader, or to this server when it comes back.
func (s *server) finishOperations(ctx context.Context) {
	held := s.controllers.leading()
	if held == nil {
		return
	}
	held.Halt()
	ids := connect.RunningOperations(s.node.State())
	if len(ids) == 0 {
		return
	}
	s.log.Info("waiting for operations", "operations", len(ids), "grace", s.conf.Grace.String())
	ctx, cancel := context.WithTimeout(ctx, s.conf.Grace)
	defer cancel()
	if err := held.AwaitOperations(ctx, ids); err != nil {
		s.log.Warn("operations are left to the next leader",
			"operations", len(connect.RunningOperations(s.node.State())),
			"error", err)
	}
}

// runLoops carries out what the record holds and keeps the fleet as the spec in force says, both until either ends.
// What was approved needs no settings, and what nobody asked for waits for them.
func (s *server) runLoops(ctx context.Context, held *activeController) error {
	return loop.RunBoth(ctx, held.Run, func(ctx context.Context) error {
		if err := s.seedSettings(ctx); err != nil {
			return err
		}
		return held.RunDriftController(ctx, driftcontrol.Options{
			Interval: s.conf.ObserveInterval, Offers: s.specQueue, Meter: s.metrics,
		})
	})
}
