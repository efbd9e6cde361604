package apply

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/images"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/plan"
)

// asPurge returns the plan without what it says about keeping trash and snapshots, since a purge deletes these next.
func asPurge(p *wire.Plan) *wire.Plan {
	shown := *p
	shown.Warnings = slices.DeleteFunc(slices.Clone(p.Warnings), func(m wire.Message) bool {
		return m.Code == plan.CodeHostHoldsTrash || m.Code == plan.CodeHoldsSnapshots
	})
	shown.Changes = slices.Clone(p.Changes)
	for i := range shown.Changes {
		c := &shown.Changes[i]
		promise := c.KnownFacts().TrashPromise
		if promise == "" {
			continue
		}
		c.Details = slices.Clone(c.Details)
		for n, detail := range c.Details {
			c.Details[n] = strings.ReplaceAll(detail, promise, "deleted for good")
		}
	}
	return &shown
}

// confirmPurge asks for the name of the fleet or stack before everything is deleted permanently.
func (a *applier) confirmPurge(ctx context.Context) error {
	s, err := a.p.Session.WithBackups(wire.BackupFilter{None: true}).Status(ctx, wire.StatusRequest{})
	if err != nil {
		return err
	}
	kind, name := a.p.Session.Scope()
	warning := fmt.Sprintf("All of %s %s is deleted for good: %s, %s, %s, and %s in the trash. "+
		"Nothing brings that back.", kind, name,
		render.Count(a.p.Plan.Summary.Existing, "instance"), render.Count(len(s.Volumes), "volume"),
		render.Count(len(s.Snapshots), "snapshot"),
		render.Count(len(s.Trash), "thing"))
	if a.opts.ConfirmName != "" { // There is no question then, and the plan doesn't list the trash.
		a.c.Notef("With -purge, the trash is emptied afterwards: no disk is kept.")
	}
	return a.c.ConfirmName(ctx, name, a.opts.ConfirmName, warning)
}

// purgeAll discards all snapshots, empties the trash and releases the hosts.
func (a *applier) purgeAll(ctx context.Context) error {
	s, err := a.p.Session.WithBackups(wire.BackupFilter{None: true}).Status(ctx, wire.StatusRequest{})
	if err != nil {
		return err
	}
	var asks []wire.Ask
	for i := range s.Snapshots {
		asks = append(asks, wire.Ask{Action: "discard", Instance: s.Snapshots[i].Address})
	}
	if len(asks) > 0 {
		if err := a.applyFollowUp(ctx, wire.PlanRequest{Options: wire.Options{Asks: asks}}); err != nil {
			return err
		}
	}
	all, err := a.p.Session.Trash(ctx)
	if err != nil {
		return err
	}
	if len(all.Trash) > 0 {
		_, name := a.p.Session.Scope()
		if err := PurgeTrash(ctx, a.c, a.p.Session, all.Trash, name); err != nil {
			return err
		}
	}
	if err := a.applyFollowUp(ctx, a.p.Request); err != nil {
		return err
	}
	a.noteLocalRemains()
	return nil
}

// noteLocalRemains names what a purged fleet leaves on this machine, unless it is a server's or a simulation.
func (a *applier) noteLocalRemains() {
	s := a.p.Session
	if s.Remote || s.Stack != "" || s.Peer.Mode == string(state.Sim) {
		return
	}
	var remains []string
	add := func(what, file string) {
		if _, err := os.Stat(file); err == nil {
			remains = append(remains, what+" "+file)
		}
	}
	add("the record", a.p.Location.RecordDir())
	if key, err := seal.Path(s.Peer.Cluster); err == nil {
		add("its key", key)
	}
	if cache, err := images.CacheDir(); err == nil {
		add("all fleets' downloads in", cache)
	}
	a.c.Notef("Left on this machine: %s.\n"+
		"docs/start/installation.md says how to remove novaplan, and what to keep for backups.",
		strings.Join(remains, ", "))
}

// applyFollowUp plans and carries out a further part of a confirmed purge, without asking again.
func (a *applier) applyFollowUp(ctx context.Context, request wire.PlanRequest) error {
	p, opts := *a.p, *a.opts
	opts.Purge, opts.AutoApprove, opts.confirmed = false, true, true
	if p.Session.Stack != "" {
		p.Folder = nil // Its outputs have nothing left to refer to.
	}
	var err error
	p.Plan, err = p.Session.Plan(ctx, request)
	if err != nil || p.Plan.Empty() && !p.Plan.Blocked() {
		return err
	}
	p.Request = request
	if len(request.Options.Asks) > 0 { // What the last plan says is kept does stay.
		p.Plan = asPurge(p.Plan)
	}
	return (&applier{c: a.c, p: &p, opts: &opts, command: a.command}).run(ctx)
}

// PurgeTrash deletes entries of the trash and prints the result. name is the confirmation that the user typed.
func PurgeTrash(ctx context.Context, c *cli.Context, s *connect.Session, entries []wire.TrashItem, name string) error {
	request := wire.PurgeRequest{Confirmed: name, By: cli.UserAtHost()}
	bytes := map[string]int64{}
	for i := range entries {
		request.Trash = append(request.Trash, entries[i].ID)
		bytes[entries[i].ID] = entries[i].Bytes
	}
	done, err := s.Purge(ctx, request)
	if err != nil {
		return err
	}
	var freed int64
	for _, id := range done.Deleted {
		freed += bytes[id]
	}
	c.Notef("%s deleted, %s are free again.", render.Count(len(done.Deleted), "thing"), phrase.Bytes(freed))
	if n := len(done.Forgotten); n > 0 {
		c.Notef("%s forgotten, because the host or pool is gone. Any files that are left there were not deleted.",
			render.Count(n, "thing"))
	}
	var reasons []string
	for _, kept := range done.Kept {
		reasons = append(reasons, kept.Address+": "+kept.Why)
	}
	for _, reason := range render.FoldTexts(reasons) {
		c.Warnf("Still there: %s", reason)
	}
	if len(done.Kept) > 0 {
		return cli.ExitCode(cli.ExitFailure)
	}
	return nil
}
