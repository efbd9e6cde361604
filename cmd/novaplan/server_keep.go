package main

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/reconcile"
)

// perform carries out what the record holds and keeps the fleet as the spec in force says, both until either ends. What
// was approved needs no settings, and what nobody asked for waits for them.
func (s *server) perform(ctx context.Context, held *seat) error {
	return together(ctx, held.Run, func(ctx context.Context) error {
		if err := s.beginSettings(ctx); err != nil {
			return err
		}
		return held.Keep(ctx, reconcile.Keeping{Interval: s.conf.LookInterval, Offers: s.offers, Meter: s.metrics})
	})
}

// together does two things at once until either ends, which ends the other.
func together(ctx context.Context, one, other func(context.Context) error) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var errs [2]error
	var running sync.WaitGroup
	for i, do := range []func(context.Context) error{one, other} {
		running.Go(func() {
			defer stop()
			errs[i] = do(ctx)
		})
	}
	running.Wait()
	return errors.Join(errs[0], errs[1])
}

// watchSpec reads the folder of the configuration, on every member: whichever leads takes up what it says.
func (s *server) watchSpec(ctx context.Context) {
	if s.conf.SpecDir == "" {
		return
	}
	folder := s.cli.newSpecFolder(s.conf, s.log)
	folder.seal, folder.sealsWith = s.sealer.spec, s.sealer.sealsWith
	folder.offer = func(o folderOffer) {
		s.offers.Put(reconcile.Offer{
			Spec: o.Spec, Seal: folder.seal, Folder: o.Folder, Commit: o.Commit, Saved: o.Saved, Objects: o.Objects,
			By: "spec_dir of " + s.conf.Name, Message: "saved in " + o.Folder, Done: s.offered(o),
		})
	}
	s.folder.Store(folder)
	folder.run(ctx)
}

// forgetJudgement drops what this member thought of spec_dir while it led: another one judges now, and it again when it
// leads again.
func (s *server) forgetJudgement() {
	s.offers.Again()
	if f := s.folder.Load(); f != nil {
		f.good.forget()
	}
}

// folderState is how spec_dir stands on this member, nil when there is none.
func (s *server) folderState() *wire.Folder {
	if f := s.folder.Load(); f != nil {
		return f.good.standing().wire(f.dir)
	}
	return nil
}

// offered says what became of what a folder says.
func (s *server) offered(what folderOffer) func(reconcile.Offered, error) {
	log := s.log.With("folder", what.Folder)
	return func(o reconcile.Offered, err error) {
		if !passing(err) {
			what.Judged(problemOf(o, err))
		}
		switch {
		case err != nil:
			log.Error("the spec couldn't be planned", "error", err)
		case o.Dropped != "":
			log.Warn("the spec isn't applied", "why", o.Dropped)
		case o.Same:
			log.Info("the spec is what is in force", "revision", o.Revision)
		case len(o.Refused) > 0:
			log.Error("nothing of the spec can be done", "why", problemAt(o.Refused[0].Summary, o.Refused[0].Source),
				"detail", strings.Join(o.Refused[0].Detail, "\n"), "more", len(o.Refused)-1)
		case o.Waiting != "":
			log.Warn("the spec waits for approval", "plan", o.Waiting, "why", o.Why)
		default:
			log.Info("the spec is applied", "revision", o.Revision, "operations", len(o.Operations),
				"request", o.Request)
		}
	}
}

// passing: it says nothing about the spec, and whoever leads next takes the offer up.
func passing(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, reconcile.ErrNotLeader) ||
		errors.Is(err, cluster.ErrNotLeader)
}

// problemOf is what keeps a spec that was offered from coming into force; "" when nothing does.
func problemOf(o reconcile.Offered, err error) string {
	switch {
	case err != nil:
		return "it can't be planned: " + problemOfError(err)
	case len(o.Refused) > 0:
		return problemOfMessages(o.Refused)
	case o.Dropped != "":
		return o.Dropped
	}
	return ""
}

// Looked notes a look at a host.
func (m *serverMetrics) Looked(took time.Duration, reached bool) {
	result := "ok"
	if !reached {
		result = "unreachable"
	}
	m.looks.WithLabelValues(result).Observe(took.Seconds())
}

// Mending notes differences that are mended.
func (m *serverMetrics) Mending(kind drift.Kind, n int) {
	m.mended.WithLabelValues(string(kind)).Add(float64(n))
}

// Stands is for who is asked how the fleet stands: the collector asks the controller.
func (m *serverMetrics) Stands(drift.Standing) {}
