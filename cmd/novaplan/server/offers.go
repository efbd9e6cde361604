package server

import (
	"context"
	"errors"
	"strings"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/reload"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
)

// watchSpec reads the folder of the configuration, on every member: whichever leads takes up what it says.
func (s *server) watchSpec(ctx context.Context) {
	if s.conf.SpecDir == "" {
		return
	}
	folder := newSpecFolder(s.cli, s.conf, s.log)
	folder.seal, folder.activeKeyID = s.sealer.sealSpec, s.sealer.activeKeyID
	folder.offer = func(o folderOffer) {
		s.specQueue.Put(driftcontrol.Offer{
			Spec: o.Spec, Seal: folder.seal, Folder: o.Folder, Commit: o.Commit, Saved: o.Saved, Check: o.Check,
			By: "spec_dir of " + s.conf.Name, Message: "saved in " + o.Folder, Done: s.offerCallback(o),
		})
	}
	s.folder.Store(folder)
	folder.run(ctx)
}

// resetSpecVerdict drops what this member thought of spec_dir while it led: another one judges now, and it again when
// it leads again.
func (s *server) resetSpecVerdict() {
	s.specQueue.RetryRefused()
	if f := s.folder.Load(); f != nil {
		f.Tracker.ClearVerdict()
	}
}

// folderStatus is how spec_dir stands on this member, nil when there is none.
func (s *server) folderStatus() *wire.Folder {
	if f := s.folder.Load(); f != nil {
		return f.Tracker.Status().ToWire(f.dir)
	}
	return nil
}

// offerCallback says what became of what a folder says.
func (s *server) offerCallback(what folderOffer) func(driftcontrol.Decision, error) {
	log := s.log.With("folder", what.Folder)
	return func(o driftcontrol.Decision, err error) {
		if !isTransient(err) {
			what.SetVerdict(offerProblem(o, err))
		}
		switch {
		case err != nil:
			log.Error("the spec couldn't be planned", "error", err)
		case o.Dropped != "":
			log.Warn("the spec isn't applied", "why", o.Dropped)
		case o.Same:
			log.Info("the spec is what is in force", "revision", o.Revision)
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

// isTransient: it says nothing about the spec, and whoever leads next takes the offer up.
func isTransient(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, reconcile.ErrNotLeader) ||
		errors.Is(err, cluster.ErrNotLeader)
}

// offerProblem is what keeps a spec that was offered from coming into force; "" when nothing does.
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
