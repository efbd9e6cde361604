package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/progress"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/internal/server/api/history"
	"github.com/novaplan/novaplan/spec"
)

// eventFlags are the flags of events.
type eventFlags struct {
	follow, progress, json bool
	after                  int64 // -1 if not given
	limit                  int
}

func newEvents(c *cli.Context) *cobra.Command {
	var flags eventFlags
	var simulate bool
	cmd := &cobra.Command{
		Use:   "events [ADDRESS] [DIR]",
		Short: "Show past events, and with -f follow new ones",
		Long: `Events prints what has happened in the fleet, one line each and the newest last: revisions, operations,
changes of hosts, and logins. Name a guest, a host or a module to see only its events.

With -f it keeps printing new events until Ctrl-C. This needs a server, or an apply or watch that is
running in the folder.

Each event has a number. A script can pass the last one that it saw to -after, and will neither miss nor
repeat an event.`,
		Example: `  novaplan events
  novaplan events -f 'instance.web[0]'
  novaplan events -after 812 -json`,
		Args: cli.MaxArgs(2, "an address and a folder"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if flags.limit < 0 {
				return cli.UsageError(cmd, fmt.Sprintf("-limit %d: want 0 or more", flags.limit))
			}
			filter, args, err := cutAddressArg(c, cmd, args)
			if err != nil {
				return err
			}
			s, err := openEvents(cmd.Context(), c, connect.Locate(c, cli.DirArg(args), simulate, "events"), filter)
			if err != nil {
				return err
			}
			defer s.Close()
			return runEvents(cmd.Context(), c, s, spec.Address(s.Qualify(string(filter))), &flags)
		},
	}
	addSimulationFlag(cmd.Flags(), &simulate)
	cmd.Flags().BoolVar(&c.AllStacks, "all", false, "include the events of all stacks")
	cmd.Flags().BoolVarP(&flags.follow, "follow", "f", false, "follow new events until Ctrl-C")
	cmd.Flags().Int64Var(&flags.after, "after", -1, "print all events after the one with this `NUMBER`")
	cmd.Flags().Lookup("after").DefValue = "0" // The help then names no default, which would mean nothing.
	cmd.Flags().IntVar(&flags.limit, "limit", 100,
		"begin with the newest `N` events, unless -after is given; 0 shows only new ones")
	cmd.Flags().BoolVar(&flags.progress, "progress", false,
		"follow new events, and also show the progress of operations")
	cmd.Flags().BoolVar(&flags.json, "json", false, "print each event as one line of JSON")
	return cmd
}

// runEvents prints the recorded events and, if asked, follows new ones.
func runEvents(ctx context.Context, c *cli.Context, s *connect.Session, filter spec.Address, flags *eventFlags) error {
	follow := flags.follow || flags.progress
	if follow && s.Local != nil {
		return &wire.Error{
			Code: wire.CodeFailed, Message: "there is nothing to follow: no novaplan works on this folder",
			Detail: []string{"Without -f, `novaplan events` shows what happened."},
		}
	}
	var h *wire.History
	var err error
	read := eventsAbout(s, filter)
	if follow { // New events may belong to any approval.
		read = s.HistoryBefore
	}
	if flags.after >= 0 {
		h, err = history.ReadAfter(ctx, read, uint64(flags.after))
	} else {
		h, err = history.ReadNewest(ctx, read, filter, flags.limit)
	}
	if err != nil {
		return err
	}
	lines := &eventPrinter{
		out: c.Out, json: flags.json, address: filter, approvals: history.Attribute(h.Events),
		lastStep: map[string]string{}, tenant: c.Tenant,
	}
	newest := h.Newest
	if err := showPastEvents(c, h, lines, flags); err != nil || !follow {
		return err
	}
	err = s.Events(ctx, newest, flags.progress, lines.printNew, lines.printStep)
	switch {
	case ctx.Err() != nil:
		return nil // Ctrl-C is the normal way to stop.
	case !s.Remote &&
		(errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || platform.IsErrno(err, syscall.ECONNRESET)):
		c.Notef("The novaplan that worked here has ended.")
		return nil
	}
	return err
}

// showPastEvents prints the recorded events that the flags select.
func showPastEvents(c *cli.Context, h *wire.History, lines *eventPrinter, flags *eventFlags) error {
	if flags.after >= 0 {
		if err := api.CheckResumable(uint64(flags.after), h.Oldest, h.Newest); err != nil {
			return err
		}
	}
	events := history.Filter(h, lines.address)
	if len(events) == 0 && lines.address != "" {
		c.Notef("Nothing is known to have happened to %s.", lines.address)
	}
	if flags.after < 0 {
		events = events[max(0, len(events)-flags.limit):]
	}
	for i := range events {
		if int64(events[i].Seq) > flags.after {
			if err := lines.print(&events[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// eventPrinter writes a line for each event.
type eventPrinter struct {
	out       io.Writer
	json      bool
	tenant    string // whose prefix the text leaves out
	address   spec.Address
	approvals history.Approvals
	lastStep  map[string]string // the last text printed for each running operation
}

// printNew prints a live event if it matches the address.
func (p *eventPrinter) printNew(e wire.HistoryEvent) error {
	p.approvals.Attribute(&e)
	if !history.MatchesAddress(e.Address, p.address) {
		return nil
	}
	return p.print(&e)
}

func (p *eventPrinter) print(e *wire.HistoryEvent) error {
	if p.json {
		return render.WriteJSONLine(p.out, e)
	}
	by := ""
	if e.By != "" {
		by = "  by " + render.Printable(e.By)
	}
	_, err := fmt.Fprintf(p.out, "%d  %s  %s  %s%s\n", e.Seq, e.At.Local().Format(render.TimeFormat), e.Kind,
		render.LocalText(p.tenant, eventText(e)), by)
	return err
}

// printStep prints the progress of an operation if it has changed.
func (p *eventPrinter) printStep(e wire.Event) error {
	o := e.Operation
	switch {
	case o != nil && !history.MatchesAddress(o.Instance, p.address):
		return nil
	case p.json:
		return render.WriteJSONLine(p.out, e)
	case o == nil:
		return nil
	case e.Step == "": // The operation has ended, which a history event reports.
		delete(p.lastStep, o.ID)
		return nil
	}
	text := e.Step
	if t := e.Transfer(); t != nil {
		text += ": " + render.Transfer(t)
	}
	if e.Message != "" {
		text += ": " + render.Printable(e.Message)
	}
	if p.lastStep[o.ID] == text {
		return nil
	}
	p.lastStep[o.ID] = text
	_, err := fmt.Fprintf(p.out, "-  %s  progress  %s\n",
		e.At.Local().Format(render.TimeFormat), render.LocalText(p.tenant, progress.Labels{}.Subject(o)+": "+text))
	return err
}
