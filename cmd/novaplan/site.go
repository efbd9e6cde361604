package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/reconcile"
)

const (
	minSiteDeadline = 10 * time.Second
	// siteGrace is how long after the deadline the result of a shutdown may arrive.
	siteGrace = 10 * time.Second
	// siteStartRetries is how long site start looks for a leader.
	siteStartRetries = 30 * time.Second
)

// siteCommand is one run of site shutdown or site start.
type siteCommand struct {
	c                *cli.Context
	simulate, asJSON bool
	isWatched        bool // a server or watch goes on after this command
}

func newSite(c *cli.Context) *cobra.Command {
	x := &siteCommand{c: c}
	cmd := &cobra.Command{
		Use:   "site",
		Short: "Shut all guests down before a loss of power, and start them again",
		Long: `Site shuts down all guests of all stacks, for example before a power cut, and starts them again
afterwards. It uses the spec that was applied last and edits no file. With a server it needs no folder.`,
		Example: "  novaplan site shutdown -deadline 4m -auto-approve\n  novaplan site start",
		Args:    cli.NoSubcommand,
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	addSimulationFlag(cmd.PersistentFlags(), &x.simulate)
	cmd.PersistentFlags().BoolVar(&x.asJSON, "json", false, "print one JSON document")
	cmd.AddCommand(x.newShutdown(), x.newStart())
	return cmd
}

func (x *siteCommand) newShutdown() *cobra.Command {
	var deadline time.Duration
	var stayOff, approve bool
	cmd := &cobra.Command{
		Use:   "shutdown [DIR]",
		Short: "Shut all guests down within a deadline, and pause repairs and fencing",
		Long: `Shutdown asks all guests to shut down, including locked and paused ones. A guest goes down after the
guests that depend on it, and guests that run novaplan servers go last. A guest that takes longer than
its share of the deadline has its power cut. The hosts stay on.

After that, novaplan doesn't repair, fence, apply, back up or roll anything until the hosts have
rebooted or you run novaplan site start.

The exit code is 0 if all guests shut down by themselves, 2 if some had their power cut, and 1 if some
may still be running.`,
		Example: `  novaplan site shutdown -deadline 4m -auto-approve    # in a UPS script
  novaplan site shutdown -stay-off                     # for planned work`,
		Args: cli.MaxArgs(1, "a folder"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if deadline < minSiteDeadline || deadline > 24*time.Hour {
				return cli.UsageError(cmd, "-deadline must be from 10s to 24h")
			}
			if !approve {
				x.warnOfOneWayGuests(cmd.Context(), x.locate(cmd, args))
				if err := x.c.Confirm(cmd.Context(), "Shut down all guests within %s?", deadline); err != nil {
					return err
				}
			}
			return x.shutDown(cmd.Context(), x.locate(cmd, args), time.Now().Add(deadline), stayOff)
		},
	}
	cmd.Flags().DurationVar(&deadline, "deadline", 3*time.Minute, "have all guests off within this `TIME`")
	cmd.Flags().BoolVar(&stayOff, "stay-off", false,
		"keep the guests off even after the hosts have rebooted, until site start, also those with autostart")
	cmd.Flags().BoolVar(&approve, "auto-approve", false, "go ahead without asking for confirmation")
	return cmd
}

func (x *siteCommand) newStart() *cobra.Command {
	return &cobra.Command{
		Use:   "start [DIR]",
		Short: "End a shutdown of the site, and start the guests that it has stopped",
		Long: `Start ends a shutdown of the site, even one that is still in progress, and starts the guests in the
order of their priority and depends_on. The exit code is 1 if some guests can't start yet. If the site
isn't shut down, it does nothing.`,
		Example: "  novaplan site start",
		Args:    cli.MaxArgs(1, "a folder"),
		RunE:    func(cmd *cobra.Command, args []string) error { return x.start(cmd.Context(), x.locate(cmd, args)) },
	}
}

func (x *siteCommand) locate(cmd *cobra.Command, args []string) connect.Location {
	return connect.Locate(x.c, cmp.Or(strings.Join(args, ""), "."), x.simulate, "site "+cmd.Name())
}

func (x *siteCommand) shutDown(ctx context.Context, at connect.Location, end time.Time, stayOff bool) error {
	ctx, cancel := context.WithDeadline(ctx, end.Add(siteGrace))
	defer cancel()
	site, err := x.send(ctx, at, end, func(s *connect.Session) (*wire.Site, error) {
		defer x.c.NewWaits().Begin("waiting for the guests to shut down")()
		return s.ShutDownSite(ctx, wire.SiteShutdownRequest{
			Deadline: max(1, int(time.Until(end).Round(time.Second).Seconds())), StayOff: stayOff, By: cli.UserAtHost(),
		})
	})
	if err != nil {
		x.c.Notef("Guests may still run. `novaplan status` shows whether the site is shutting down.")
		return err
	}
	has := func(outcome string) bool {
		return slices.ContainsFunc(site.Problems, func(p wire.SiteProblem) bool { return p.Outcome == outcome })
	}
	var code error
	summary := fmt.Sprintf("The site is shut down: %s stopped.", render.Count(site.Guests, "guest"))
	switch {
	case has(state.SiteUnreached), has(state.SiteRunning):
		summary, code = "The site counts as shut down, but some guests may still run.", cli.ExitCode(cli.ExitFailure)
	case has(state.SiteForced):
		code = cli.ExitCode(cli.ExitForced)
	}
	err = x.print(site, summary)
	for _, address := range site.MayNotStart {
		x.c.Warnf("%s may not start again; `novaplan status` has the remedy", address)
	}
	switch {
	case has(state.SiteServer):
		x.c.Notef("Give the guests with servers time to go off. Nothing starts until they run again.")
	case has(state.SiteAutostart):
		x.c.Notef("The other guests stay off until you run `novaplan site start`.")
	case !site.StayOff && !x.isWatched:
		x.c.Notef("Guests stay off until you run `novaplan site start`, unless they have autostart.")
	case site.StayOff:
		x.c.Notef("Guests stay off until you run `novaplan site start`.")
	default:
		x.c.Notef("Guests start again once the hosts have rebooted. If the power stays on, run `novaplan site start`.")
	}
	return cmp.Or(err, code)
}

func (x *siteCommand) start(ctx context.Context, at connect.Location) error {
	site, err := x.send(ctx, at, time.Now().Add(siteStartRetries), func(s *connect.Session) (*wire.Site, error) {
		defer x.c.NewWaits().Begin("waiting for the guests to start")()
		return s.StartSite(ctx, wire.SiteStartRequest{By: cli.UserAtHost()})
	})
	if err != nil {
		return err
	}
	err = x.print(site, fmt.Sprintf("The site is %s: %s started.", site.Stage, render.Count(site.Guests, "guest")))
	switch {
	case err != nil || len(site.Problems) == 0:
		return err
	case x.isWatched:
		x.c.Notef("The others start as soon as they can. `novaplan status` shows what they wait for.")
	default:
		x.c.Notef("`novaplan site start` tries the others again.")
	}
	return cli.ExitCode(cli.ExitFailure)
}

// warnOfOneWayGuests names the adopted guests that may not come back. The power may be failing, so it gives up soon.
func (x *siteCommand) warnOfOneWayGuests(ctx context.Context, at connect.Location) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	_, _ = x.send(ctx, at, time.Time{}, func(s *connect.Session) (*wire.Site, error) { // The shutdown reports errors.
		status, err := s.Status(ctx, wire.StatusRequest{})
		if err != nil {
			return nil, err
		}
		for _, in := range status.Instances {
			if i := slices.IndexFunc(in.StartObstacles, func(o wire.StartObstacle) bool { return !o.Ignored }); i >= 0 {
				x.c.Warnf("%s %s; `novaplan status` has the remedy", in.Address, in.StartObstacles[i].Problem)
			}
		}
		return nil, nil
	})
}

// send makes a request, and repeats it until a time if the leader changes or the command that has the record ends.
func (x *siteCommand) send(
	ctx context.Context, at connect.Location, until time.Time, call func(*connect.Session) (*wire.Site, error),
) (site *wire.Site, err error) {
	for said := ""; ; {
		s, err := connect.OpenShared(ctx, at, reconcile.Options{})
		mayPass := at.Server != nil
		if refusal, ok := errors.AsType[*wire.Error](err); ok && refusal.Code == wire.CodeBusy {
			s, err = connect.OpenExisting(ctx, at) // The power won't wait for an apply, so its process does the work.
			mayPass = true
		}
		if err == nil {
			s.WidenToFleet()
			x.isWatched = s.Remote || s.Peer.Command == "watch"
			site, err = call(s)
			_ = s.Close() // The outcome is in the record already.
		}
		if err == nil || !mayPass || isFinal(err) || time.Now().After(until) || loop.Sleep(ctx, time.Second) != nil {
			return site, err
		}
		if said != err.Error() {
			said = err.Error()
			x.c.Warnf("%v; trying again", err)
		}
	}
}

// isFinal reports whether a controller has refused a request that it would refuse again.
func isFinal(err error) bool {
	refusal, ok := errors.AsType[*wire.Error](err)
	return ok && !slices.Contains([]string{
		wire.CodeUnavailable, wire.CodeNoLeader, wire.CodeBusy, wire.CodeReadOnly, wire.CodeFailed,
	}, refusal.Code)
}

func (x *siteCommand) print(site *wire.Site, summary string) error {
	if x.asJSON {
		return render.WriteJSON(x.c.Out, site)
	}
	table := x.c.Layout().ProseTable()
	table.Row("ADDRESS", "OUTCOME", "DETAIL")
	for _, p := range site.Problems {
		table.Row(p.Address, p.Outcome, render.Printable(p.Detail))
	}
	_, err := fmt.Fprintln(x.c.Out, table.String()+summary)
	return err
}
