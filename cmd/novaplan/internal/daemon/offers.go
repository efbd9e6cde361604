package daemon

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"strings"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/fleetconfig"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/reload"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/spec"
)

// watchSpec watches spec_dir and queues its specs. Every member does so, but only the leader takes specs from its
// queue. A repository that the fleet follows takes its place.
func (s *server) watchSpec(ctx context.Context) {
	if s.conf.SpecDir == "" {
		return
	}
	dir := s.conf.SpecDir
	if abs, err := filepath.Abs(dir); err == nil {
		dir = abs
	}
	isSource := func(f *fleetconfig.InForce) bool { return f.Repository == nil }
	fleetconfig.Follow(ctx, s.fleet.keeper.Load(), isSource, func(ctx context.Context, _ bool) {
		defer s.beginSource()()
		folder := newSpecFolder(s.cli, s.conf, s.log.With("folder", dir), dir)
		s.connectFolder(folder, "spec_dir of "+s.conf.Name, "saved in "+dir)
		folder.run(ctx)
	})
}

// beginSource waits until the previous source of offers has ended. The function that it returns ends this one.
func (s *server) beginSource() (end func()) {
	s.fleet.source.Lock()
	return func() {
		s.folder.Store(nil)
		s.specQueue.Clear()
		s.fleet.source.Unlock()
	}
}

// connectFolder makes a folder the source of this server's offers. by and message go into the history.
func (s *server) connectFolder(folder *specFolder, by, message string) {
	folder.seal, folder.activeKeyID = s.sealer.sealSpec, s.sealer.activeKeyID
	folder.catalog = s.catalog
	folder.level = func() uint32 { return s.node.State().Level }
	folder.imagesInForce = func(tenant string) []spec.Image { return s.node.State().Part(tenant).Images }
	folder.offer = func(o folderOffer) {
		check := func(plan *plan.Plan) []plan.Message {
			errs := s.checkSources(o.Spec, plan)
			if o.Check != nil {
				errs = append(errs, o.Check(plan)...)
			}
			return errs
		}
		s.specQueue.Put(driftcontrol.Offer{
			Spec: o.Spec, Seal: folder.seal, Folder: o.Folder, Commit: o.Commit, Saved: o.Saved, Check: check,
			Review: o.Review, By: by, Message: message, Done: offerCallback(folder.log, o),
		})
	}
	s.folder.Store(folder)
}

// catalog returns the blocks that the stacks share. It fails while the record has no spec, as just after a start, so
// that a tenant's spec_dir is read again later.
func (s *server) catalog(context.Context) (*spec.Spec, error) {
	if shared := api.Catalog(s.node.State()); shared != nil {
		return shared, nil
	}
	return nil, errors.New("the folder has no hosts, and this server knows of no stack that has")
}

// resetSpecVerdict forgets this member's verdict on spec_dir after it has lost leadership, and requeues the spec for
// its next term.
func (s *server) resetSpecVerdict() {
	if s.conf.SpecDir == "" || s.fleet.inForce().Repository != nil {
		s.specQueue.Clear() // The next term fetches again.
	}
	s.specQueue.RetryRefused()
	if f := s.folder.Load(); f != nil {
		f.Tracker.ClearVerdict()
	}
}

// folderStatus returns the status of spec_dir or the followed branch on this member, or nil if there is none.
func (s *server) folderStatus() *wire.Folder {
	if f := s.folder.Load(); f != nil {
		return f.status()
	}
	return nil
}

// offerCallback returns a function that logs the result of an offer and updates the folder's status.
func offerCallback(log *slog.Logger, offer folderOffer) func(driftcontrol.Decision, error) {
	logged := "" // A refused offer is judged again and again.
	return func(o driftcontrol.Decision, err error) {
		if !isTransient(err) {
			offer.SetVerdict(offerProblem(o, err))
		}
		was := logged
		logged = ""
		if len(o.Refused) > 0 {
			logged = o.Refused[0].Summary
		}
		switch {
		case err != nil:
			log.Error("the spec couldn't be planned", "error", err)
		case o.Dropped != "":
			log.Warn("the spec isn't applied", "why", o.Dropped)
		case o.Same:
			log.Info("the spec is applied already", "revision", o.Revision)
		case len(o.Refused) > 0 && logged == was:
		case len(o.Refused) > 0:
			log.Error("nothing of the spec can be done",
				"why", reload.WithSource(o.Refused[0].Summary, o.Refused[0].Source),
				"detail", strings.Join(o.Refused[0].Detail, "\n"), "more", len(o.Refused)-1)
		case o.Waiting != "":
			log.Warn("the spec waits for approval", "plan", o.Waiting, "why", o.WaitReasons)
		default:
			log.Info("the spec is applied", "revision", o.Revision, "operations", len(o.Operations),
				"request", o.Request)
		}
	}
}

// isTransient reports whether err is unrelated to the spec, so that the next leader will retry the offer.
func isTransient(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, reconcile.ErrNotLeader) ||
		errors.Is(err, cluster.ErrNotLeader)
}

// offerProblem returns why an offered spec did not come into force, or "".
func offerProblem(o driftcontrol.Decision, err error) string {
	switch {
	case err != nil:
		return "it can't be planned: " + reload.DescribeError(err)
	case len(o.Refused) > 0:
		return reload.DescribeMessages(o.Refused)
	case o.Dropped != "":
		return o.Dropped
	}
	return ""
}
