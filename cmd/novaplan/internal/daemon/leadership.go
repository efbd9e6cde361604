package daemon

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/backend"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
)

// The delays of the leader's loop.
const (
	// before reopening hosts that the previous leader may still hold
	backendRetryDelay = 100 * time.Millisecond
	abortTimeout      = time.Minute      // for aborted operations to end
	raiseTimeout      = 10 * time.Second // for an election and a few polls of the members
)

// followLeadership runs a leader's controller whenever this member leads, and a read-only one in between. It returns
// when ctx ends or the node is down.
func (s *server) followLeadership(ctx context.Context) error {
	if err := s.awaitRecord(ctx); err != nil {
		return err
	}
	awaitRaise(ctx, s.node)
	s.activateFollower()
	s.serveAPI()
	taskCtx, stop := context.WithCancel(ctx)
	var tasks sync.WaitGroup
	defer tasks.Wait()
	defer stop()
	tasks.Go(func() { _ = s.tasks.Run(taskCtx, s.memberTasks()...) }) // None is vital, so it ends with taskCtx.
	if err := s.awaitFloor(ctx); err != nil {
		return err
	}
	for {
		_, lost, err := s.node.Leadership(ctx)
		if err != nil {
			return err
		}
		s.metrics.Elected()
		reconcile.WhileLeading(ctx, lost, s.log, s.lead)
		s.resetSpecVerdict()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		s.notify.send("STATUS=following")
		s.activateFollower()
	}
}

// isElected reports whether raft has this member as its leader, which may not have a controller yet.
func (s *server) isElected() bool {
	id, _ := s.node.Leader()
	return id == s.conf.Name
}

// countOperations feeds finished operations into the metrics until ctx ends.
func (s *server) countOperations(ctx context.Context) {
	for p := range s.backend.Follow(ctx) {
		if p.Operation.Phase.Final() {
			s.metrics.OperationEnded(&p.Operation)
		}
	}
}

// awaitRecord waits until this member has a record. A new member must find the others first.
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

// awaitRaise gives members that are all new enough the time to raise an older record, so that no request fails for it.
func awaitRaise(ctx context.Context, node *cluster.Node) {
	ctx, cancel := context.WithTimeout(ctx, raiseTimeout)
	defer cancel()
	_ = node.AwaitFloor(ctx) // Otherwise requests are told which members are too old.
}

// awaitFloor keeps this member from leading on a record that is older than the previous release.
func (s *server) awaitFloor(ctx context.Context) error {
	if err := s.node.State().CheckFloor(); err != nil {
		s.log.Warn("this server starts no controller until all others are upgraded", "why", err)
		s.notify.send("STATUS=waiting until all members are upgraded")
	}
	return s.node.AwaitFloor(ctx)
}

// activateFollower replaces the active controller with one that only observes. If the hosts cannot be opened, the
// member goes without a controller: a follower has no reason to wait for them.
func (s *server) activateFollower() {
	s.activate(nil)
	b, err := backend.OpenReadOnly(s.backendConfig())
	if err != nil {
		s.log.Warn("the hosts can't be opened", "error", err)
		return
	}
	s.activate(newActiveController(s.node, b, s.controllerOptions(), roleFollower))
}

// activateLeader replaces the active controller with one that carries out operations. It retries until the hosts can
// be opened, and returns nil if ctx ends first.
func (s *server) activateLeader(ctx context.Context) *activeController {
	s.activate(nil)
	conf := s.backendConfig()
	for logged := false; ; logged = true {
		b, err := backend.Open(conf)
		if err == nil {
			next := newActiveController(s.node, b, s.controllerOptions(), roleLeader)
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

// errAborted is the cause with which a controller ends after Abort.
var errAborted = errors.New("operations were aborted")

// lead runs a new leader's controller until ctx or one of its loops ends, or its operations are aborted.
func (s *server) lead(ctx context.Context) error {
	active := s.activateLeader(ctx)
	if active == nil {
		return ctx.Err()
	}
	s.notify.send("STATUS=leading")
	defer s.noteLeader()
	ctx, stop := context.WithCancelCause(ctx)
	var tasks sync.WaitGroup
	defer tasks.Wait()
	defer stop(nil)
	tasks.Go(func() { _ = s.tasks.Run(ctx, s.leaderTasks(active, stop)...) }) // None is vital, so it ends with ctx.
	err := active.Lead(ctx, reconcile.LeadOptions{
		Drift:         driftcontrol.Options{Interval: s.conf.ObserveInterval, Offers: s.specQueue, Meter: s.metrics},
		AwaitSettings: s.seedSettings,
		Tasks:         s.settledLeaderTasks(),
	})
	return cmp.Or(context.Cause(ctx), err)
}

// endAfterAbort ends the leader's controller once its operations were aborted and have had time to end.
func (s *server) endAfterAbort(ctx context.Context, active *activeController, stop context.CancelCauseFunc) {
	select {
	case <-active.aborted:
		wait, done := context.WithTimeout(ctx, abortTimeout)
		defer done()
		// The next controller takes over any that remain.
		_ = active.AwaitOperations(wait, connect.RunningOperations(s.node.State()))
		stop(errAborted)
	case <-ctx.Done():
	}
}

func (s *server) controllerOptions() reconcile.Options {
	return reconcile.Options{
		Log: s.log, Endpoint: s.port.Address(), CheckSource: s.images.Sources.Check, Cluster: s, Seal: s.sealer.Seal,
		Tasks: &s.tasks,
	}
}

// finishOperations halts the controller and gives running operations the grace period to end. The rest is left to the
// next leader, or to this server after a restart.
func (s *server) finishOperations(ctx context.Context) {
	active := s.controllers.leading()
	if active == nil {
		return
	}
	active.Halt()
	ids := connect.RunningOperations(s.node.State())
	if len(ids) == 0 {
		return
	}
	s.log.Info("waiting for operations", "operations", len(ids), "grace", s.conf.Grace.String())
	s.notify.extendStop(s.conf.Grace)
	ctx, cancel := context.WithTimeout(ctx, s.conf.Grace)
	defer cancel()
	if err := active.AwaitOperations(ctx, ids); err != nil {
		s.log.Warn("operations are left to the next leader",
			"operations", len(connect.RunningOperations(s.node.State())),
			"error", err)
	}
}
