package daemon

import (
	"context"
	"errors"
	"strings"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/reload"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/spec"
)

// watchSpec watches spec_dir and queues its specs. Every member does so, but only the leader takes specs from its
// queue.
func (s *server) watchSpec(ctx context.Context) {
	if s.conf.SpecDir == "" {
		return
	}
	folder := newSpecFolder(s.cli, s.conf, s.log)
	folder.seal, folder.activeKeyID = s.sealer.sealSpec, s.sealer.activeKeyID
	folder.catalog = s.catalog
	folder.offer = func(o folderOffer) {
		s.specQueue.Put(driftcontrol.Offer{
			Spec: o.Spec, Seal: folder.seal, Folder: o.Folder, Commit: o.Commit, Saved: o.Saved, Check: o.Check,
			By: "spec_dir of " + s.conf.Name, Message: "saved in " + o.Folder, Done: s.offerCallback(o),
		})
	}
	s.folder.Store(folder)
	folder.run(ctx)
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
	s.specQueue.RetryRefused()
	if f := s.folder.Load(); f != nil {
		f.Tracker.ClearVerdict()
	}
}

// folderStatus returns the status of spec_dir on this member, or nil if there is none.
func (s *server) folderStatus() *wire.Folder {
	if f := s.folder.Load(); f != nil {
		return f.Tracker.Status().ToWire(f.dir)
	}
	return nil
}

// offerCallback returns a function that logs the result of an offer and updates the folder's status.
func (s *server) offerCallback(offer folderOffer) func(driftcontrol.Decision, error) {
	log := s.log.With("folder", offer.Folder)
	return func(o driftcontrol.Decision, err error) {
		if !isTransient(err) {
			offer.SetVerdict(offerProblem(o, err))
		}
		switch {
		case err != nil:
			log.Error("the spec couldn't be planned", "error", err)
		case o.Dropped != "":
			log.Warn("the spec isn't applied", "why", o.Dropped)
		case o.Same:
			log.Info("the spec is in force already", "revision", o.Revision)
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
