package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/spec"
)

// eventFlags are the flags of events.
type eventFlags struct {
	follow, progress, json bool
	after                  int64 // -1: not said
	limit                  int
}

func newEvents(c *cli) *cobra.Command {
	var flags eventFlags
	var simulate bool
	cmd := &cobra.Command{
		Use:   "events [ADDRESS] [DIR]",
		Short: "Show what happened, and with -f what happens",
		Long: `Events lists what happened, a line each, the newest last: revisions, operations, hosts, logins. With -f it then shows
new events until Ctrl-C; that needs a server, or an apply or watch that is running on the folder. With an address it shows only what is about that
instance or host.

Each event has a number. With -after it goes on where somebody stopped, without a gap or a repetition, also when the leader changes.`,
		Example: `  novaplan events
  novaplan events -f 'instance.web[0]'
  novaplan events -after 812 -json`,
		Args: atMost(2, "an address and a folder"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if flags.limit < 0 {
				return usage(cmd, fmt.Sprintf("-limit %d: want 0 or more", flags.limit))
			}
			about, args, err := aboutWhat(cmd, args)
			if err != nil {
				return err
			}
			s, err := visitRecord(cmd.Context(), c.placeWithout(folderOf(args), simulate, "events"))
			if err != nil {
				return err
			}
			defer s.close()
			return c.events(cmd.Context(), s, about, &flags)
		},
	}
	addSimulationFlag(cmd.Flags(), &simulate)
	cmd.Flags().BoolVarP(&flags.follow, "follow", "f", false, "go on with what happens, until Ctrl-C")
	cmd.Flags().Int64Var(&flags.after, "after", -1, "all after the event with this `NUMBER`")
	cmd.Flags().IntVar(&flags.limit, "limit", 100,
		"without -after: the newest so many; 0: only what happens from now on")
	cmd.Flags().BoolVar(&flags.progress, "progress", false, "follow, and say how far operations are")
	cmd.Flags().BoolVar(&flags.json, "json", false, "one JSON object a line")
	return cmd
}

// events shows what is kept, and on request what comes after that.
func (c *cli) events(ctx context.Context, s *session, about spec.Address, flags *eventFlags) error {
	follow := flags.follow || flags.progress
	if follow && s.local != nil {
		return &wire.Error{
			Code: api.CodeFailed, Message: "there is nothing to follow: no novaplan works on this folder",
			Detail: []string{"Without -f, novaplan events shows what happened."},
		}
	}
	h, err := s.History(ctx, allEvents)
	if err != nil {
		return err
	}
	lines := &eventLines{out: c.Out, json: flags.json, about: about, by: signed(h.Events), said: map[string]string{}}
	newest := h.Newest
	if err := c.showKept(h, lines, flags); err != nil || !follow {
		return err
	}
	err = s.Events(ctx, newest, flags.progress, lines.event, lines.step)
	switch {
	case ctx.Err() != nil:
		return nil // that is how it ends
	case !s.remote &&
		(errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || platform.IsErrno(err, syscall.ECONNRESET)):
		c.note("The novaplan that worked here has ended.")
		return nil
	}
	return err
}

// showKept shows the events that were asked for, of those that the record keeps.
func (c *cli) showKept(h *wire.History, lines *eventLines, flags *eventFlags) error {
	if flags.after >= 0 {
		if err := api.Resumable(uint64(flags.after), h.Oldest, h.Newest); err != nil {
			return err
		}
	}
	events := eventsAbout(h, lines.about)
	if len(events) == 0 && lines.about != "" {
		c.note("Nothing is known to have happened to %s.", lines.about)
	}
	if flags.after < 0 {
		events = events[max(0, len(events)-flags.limit):]
	}
	for i := range events {
		if int64(events[i].Seq) > flags.after {
			if err := lines.show(&events[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// eventLines writes a line for each event.
type eventLines struct {
	out   io.Writer
	json  bool
	about spec.Address
	by    approvals
	said  map[string]string // last of each operation that is under way
}

// event takes in what just happened.
func (l *eventLines) event(e wire.HistoryEvent) error {
	l.by.sign(&e)
	if !isAbout(e.Address, l.about) {
		return nil
	}
	return l.show(&e)
}

func (l *eventLines) show(e *wire.HistoryEvent) error {
	if l.json {
		return writeLine(l.out, e)
	}
	by := ""
	if e.By != "" {
		by = "  by " + printable(e.By)
	}
	_, err := fmt.Fprintf(l.out, "%d  %s  %s  %s%s\n", e.Seq, e.At.Local().Format(timeFormat), e.Kind, eventText(e), by)
	return err
}

// step says how far an operation is, when that is something new.
func (l *eventLines) step(e wire.Event) error {
	o := e.Operation
	switch {
	case o != nil && !isAbout(o.Instance, l.about):
		return nil
	case l.json:
		return writeLine(l.out, e)
	case o == nil:
		return nil
	case e.Step == "": // it has ended, and the history says so
		delete(l.said, o.ID)
		return nil
	}
	text := e.Step
	if e.Remaining > 0 {
		text += ": " + figures(&e)
	}
	if e.Message != "" {
		text += ": " + printable(e.Message)
	}
	if l.said[o.ID] == text {
		return nil
	}
	l.said[o.ID] = text
	_, err := fmt.Fprintf(l.out, "-  %s  progress  %s: %s\n", e.At.Local().Format(timeFormat), words{}.subject(o), text)
	return err
}
