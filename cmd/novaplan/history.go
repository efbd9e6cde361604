package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/server/api/history"
	"github.com/novaplan/novaplan/spec"
)

const historyLong = `History lists the revisions of the spec, the newest last, with who applied each and from which
commit. Name a guest or a host to see what was done to it instead: why, how long it took, and who
approved it. Routine events, such as nightly backups, leave room for the others within -limit.

In a fleet with several stacks it shows the stack of your folder or credential. With -all it lists every
event of every stack, unless -stack names one. To follow events as they happen, use novaplan events -f.`

func newHistory(c *cli.Context) *cobra.Command {
	var simulate, asJSON bool
	var limit int
	cmd := &cobra.Command{
		Use:   "history [ADDRESS] [DIR]",
		Short: "Show who changed what, when, and from which commit",
		Long:  historyLong,
		Example: `  novaplan history
  novaplan history 'instance.web[0]'
  novaplan history -all -limit 500
  novaplan history -json | jq '.revisions[] | select(.by == "alice")'`,
		Args: cli.MaxArgs(2, "an address and a folder"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if limit < 1 {
				return cli.UsageError(cmd, fmt.Sprintf("-limit %d: want 1 or more", limit))
			}
			filter, args, err := cutAddressArg(c, cmd, args)
			if err != nil {
				return err
			}
			s, err := openEvents(cmd.Context(), c, connect.Locate(c, cli.DirArg(args), simulate, "history"), filter)
			if err != nil {
				return err
			}
			defer s.Close()
			if c.AllStacks || filter != "" {
				h, err := fetchEvents(cmd.Context(), c, s, spec.Address(s.Qualify(string(filter))), limit)
				if err != nil {
					return err
				}
				if asJSON {
					return render.WriteJSON(c.Out, h)
				}
				return showEvents(c, render.Local(c.Tenant, h))
			}
			revs, err := s.Revisions(cmd.Context())
			if err != nil {
				return err
			}
			revs.Revisions = revs.Revisions[max(0, len(revs.Revisions)-limit):]
			if asJSON {
				return render.WriteJSON(c.Out, revs)
			}
			return showRevisions(c, s, revs)
		},
	}
	addSimulationFlag(cmd.Flags(), &simulate)
	cmd.Flags().BoolVar(&c.AllStacks, "all", false, "list all events of all stacks, not only revisions")
	cmd.Flags().IntVar(&limit, "limit", 100, "show the newest `N` entries")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON document")
	return cmd
}

// openEvents opens a session for the events about an address, which may be empty. The address says which stack is
// meant, even with -all. A host's events concern the guests of all stacks.
func openEvents(ctx context.Context, c *cli.Context, at connect.Location, a spec.Address) (*connect.Session, error) {
	c.NoteAddress(string(a))
	c.AllStacks = c.AllStacks && a == ""
	s, err := connect.OpenExisting(ctx, at)
	if err == nil && a.Kind() == "host" {
		s.WidenToFleet()
	}
	return s, err
}

// eventsAbout returns a pager for the events about an address, which may be empty.
func eventsAbout(s *connect.Session, filter spec.Address) history.Pager {
	return func(ctx context.Context, before uint64, limit int) (*wire.History, error) {
		return s.SearchHistory(ctx, client.HistoryQuery{Address: string(filter), Before: before, Limit: limit})
	}
}

// fetchEvents returns the newest events about an address, or about everything if that is empty. Routine events leave
// room for the others, unless the limit is more than one page.
func fetchEvents(
	ctx context.Context, c *cli.Context, s *connect.Session, filter spec.Address, limit int,
) (h *wire.History, err error) {
	if limit <= history.PageSize {
		h, err = s.SearchHistory(ctx, client.HistoryQuery{Address: string(filter), Limit: limit, FewRoutine: true})
	} else {
		h, err = history.ReadNewest(ctx, eventsAbout(s, filter), filter, limit)
	}
	if err != nil {
		return nil, err
	}
	history.Attribute(h.Events)
	h.Events = h.Events[max(0, len(h.Events)-limit):]
	if len(h.Events) == 0 {
		c.Notef("Nothing is known to have happened to %s.", filter)
	}
	return h, nil
}

func showRevisions(c *cli.Context, s *connect.Session, revs *wire.Revisions) error {
	several := s.Stack == "" && s.Peer.HostStack != ""
	t := c.Layout().ProseTable()
	t.Row("REVISION", "STACK", "WHEN", "BY", "COMMIT", "AUTHOR", "SUBJECT", "MESSAGE")
	for _, r := range revs.Revisions {
		number := fmt.Sprint(r.Number)
		if r.InForce {
			number += " *"
		}
		if !several {
			r.Stack = "" // An empty column is left out.
		}
		from := r.Provenance.OrNone()
		author, _, _ := strings.Cut(from.Author, " <")
		subject, message := clip(from.Subject, 72), render.Printable(describeRevision(r))
		if t.Narrow && subject != "" { // Only the last column can be broken to fit.
			subject, message = "", strings.TrimSuffix(subject+"; "+message, "; ")
		}
		t.Row(number, r.Stack, r.At.Local().Format(render.TimeFormat), render.Printable(r.By),
			render.Printable(specdir.ShortCommit(r.Commit)), clip(author, 24), subject, message)
	}
	_, err := fmt.Fprint(c.Out, t.String())
	for _, r := range revs.Revisions {
		if r.InForce && r.Latest != nil && r.Latest.Commit != r.Commit && r.Latest.Commit != "" {
			c.Notef("Commit %s has the same spec as revision %d.", specdir.NameCommit(*r.Latest), r.Number)
		}
	}
	ofClients := func(r wire.Revision) bool { return r.InForce && r.Owner == wire.OwnerAPI }
	if slices.ContainsFunc(revs.Revisions, ofClients) {
		c.Notef("What API clients change adds no revision: -all shows their requests.")
	}
	return err
}

// describeRevision returns the message of a revision, and what was unusual about its files.
func describeRevision(r wire.Revision) string {
	text, from := r.Message, r.Provenance.OrNone()
	switch {
	case from.Rewritten:
		text += " (force-pushed)"
	case from.Older:
		text += " (an older commit)"
	}
	if from.Over != "" {
		text += " (from elsewhere, over " + from.Over + ")"
	}
	return strings.TrimSpace(text)
}

// clip returns a commit's text for a cell of at most that many characters.
func clip(text string, most int) string {
	text = render.Printable(render.WithoutAdvice(text))
	if runes := []rune(text); len(runes) > most {
		return string(runes[:most-1]) + "…"
	}
	return text
}

func showEvents(c *cli.Context, h *wire.History) error {
	t := c.Layout().ProseTable()
	headings := []string{"EVENT", "WHEN", "KIND", "WHAT", "BY", "FROM"}
	if t.Narrow { // Only the last column can be broken to fit.
		headings = headings[:4]
	}
	t.Row(headings...)
	for _, e := range h.Events {
		what := []string{eventText(&e), render.Printable(e.By), render.Printable(e.From)}
		if t.Narrow {
			what = []string{eventText(&e) + originText(&e)}
		}
		t.Row(append([]string{fmt.Sprint(e.Seq), e.At.Local().Format(render.TimeFormat), render.Printable(e.Kind)},
			what...)...)
	}
	_, err := fmt.Fprint(c.Out, t.String())
	if h.Omitted > 0 {
		c.Notef("Left out: %s, such as backups. A higher -limit shows more.", render.Count(h.Omitted, "routine event"))
	}
	return err
}

func eventText(e *wire.HistoryEvent) string {
	if e.Address != "" && !strings.Contains(e.Message, e.Address) {
		return render.Printable(e.Address + ": " + e.Message)
	}
	return render.Printable(e.Message)
}

// originText says who has caused an event and from where, as far as that is known.
func originText(e *wire.HistoryEvent) string {
	var parts []string
	if e.By != "" {
		parts = append(parts, "by "+e.By)
	}
	if e.From != "" {
		parts = append(parts, "from "+e.From)
	}
	if len(parts) == 0 {
		return ""
	}
	return render.Printable("  [" + strings.Join(parts, " ") + "]")
}
