package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/render"
	"github.com/novaplan/novaplan/planner"
)

func newDestroy(c *cli) *cobra.Command {
	var flags applyFlags
	cmd := &cobra.Command{
		Use:   "destroy [DIR]",
		Short: "Terminate everything that was applied from here, after asking",
		Long: `Destroy terminates all instances of the spec in force, and deletes its volumes and the snapshots that its blocks keep.
All of it stays in the trash first: disks and volumes for their trash_retention, snapshots for a day. Nothing is done when one of
them has prevent_destroy, or an instance is locked.

Hosts stay claimed as long as the trash has disks on them: a destroy after that deletes these, and the one after it
gives the hosts back. With -purge all of that is done at once, for a fleet that was a trial: nothing is kept in the trash, all snapshots
and backups go too, and the hosts are given back. Type the fleet's name to confirm it; -confirm says it for scripts.`,
		Example: `  novaplan destroy
  novaplan destroy -target 'instance.web[0]'
  novaplan destroy -purge`,
		Args: atMost(1, "one folder"),
		RunE: func(cmd *cobra.Command, args []string) error {
			flags.destroy = true
			switch {
			case !flags.purges && flags.named != "":
				return usage(cmd, "-confirm is about -purge")
			case flags.purges && len(flags.target)+len(flags.exclude) > 0:
				return usage(cmd, "-purge ends the whole fleet; destroy -target and then novaplan trash purge "+
					"ADDRESS end a part of it")
			case flags.purges && flags.named == "" && flags.approve:
				return usage(cmd, "-purge wants the fleet's name typed; for scripts: -confirm NAME")
			}
			return c.apply(cmd, folderOf(args), &flags, "destroy")
		},
	}
	addPlanFlags(cmd, &flags.planFlags)
	addApprovalFlags(cmd, &flags)
	cmd.Flags().BoolVar(&flags.purges, "purge", false, "delete all of it for good, and give the hosts back at once")
	cmd.Flags().StringVar(&flags.named, "confirm", "", "with -purge: the fleet's `NAME`, instead of asking for it")
	return cmd
}

// withoutTrash leaves out of a plan that hosts stay claimed for their trash: that goes next.
func withoutTrash(p *wire.Plan) *wire.Plan {
	shown := *p
	shown.Warnings = slices.DeleteFunc(slices.Clone(p.Warnings), func(m wire.Message) bool {
		return m.Code == planner.CodeHostHoldsTrash
	})
	return &shown
}

// askPurge has somebody type the fleet's name before all of it is deleted for good.
func (a *applying) askPurge(ctx context.Context) error {
	// found out later, everything would be terminated by then
	if level := a.p.session.identity.Level; a.p.session.local == nil && level < state.LevelContent {
		return fmt.Errorf("-purge: not every member of the cluster can do that yet (the record is at level %d, "+
			"this needs level %d): update them first", level, state.LevelContent)
	}
	s, err := a.p.session.Status(ctx, wire.StatusRequest{})
	if err != nil {
		return err
	}
	what := fmt.Sprintf("All of fleet %s is deleted for good: %s, %s, %s, and %s in the trash. "+
		"Nothing brings that back.", a.p.session.identity.Fleet,
		render.Count(a.p.plan.Summary.Existing, "instance"), render.Count(len(s.Volumes), "volume"),
		render.Count(len(s.Snapshots), "snapshot"),
		render.Count(len(s.Trash), "thing"))
	return a.c.confirmName(ctx, a.p.session.identity.Fleet, a.flags.named, what)
}

// purgeAll deletes what a destroy has left in the trash, with the snapshots that outlive instances, and lets the hosts
// go.
func (a *applying) purgeAll(ctx context.Context) error {
	s, err := a.p.session.Status(ctx, wire.StatusRequest{})
	if err != nil {
		return err
	}
	var asks []wire.Ask
	for i := range s.Snapshots {
		asks = append(asks, wire.Ask{Action: "discard", Instance: s.Snapshots[i].Address})
	}
	if len(asks) > 0 {
		if err := a.next(ctx, wire.PlanRequest{Options: wire.Options{Asks: asks}}); err != nil {
			return err
		}
	}
	all, err := a.p.session.Trash(ctx)
	if err != nil {
		return err
	}
	if len(all.Trash) > 0 {
		if err := a.c.purgeNow(ctx, a.p.session, all.Trash, a.p.session.identity.Fleet); err != nil {
			return err
		}
	}
	return a.next(ctx, a.p.request)
}

// next plans and carries out what is left of something that was agreed to as a whole.
func (a *applying) next(ctx context.Context, request wire.PlanRequest) error {
	p, flags := *a.p, *a.flags
	flags.purges, flags.approve, flags.agreed = false, true, true
	var err error
	if p.plan, err = p.session.Plan(ctx, request); err != nil || p.plan.Empty() && !p.plan.Blocked() {
		return err
	}
	p.request = request
	return (&applying{c: a.c, p: &p, flags: &flags, command: a.command}).run(ctx)
}
