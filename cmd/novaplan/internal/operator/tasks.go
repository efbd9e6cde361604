package operator

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/escape"
)

func newTasks(c *cli.Context) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "tasks [MEMBER]",
		Short: "List the background tasks, with their last success and error",
		Long: `Tasks lists what each server does in the background, beginning with the leader. A task that keeps failing
or hangs also needs attention in novaplan status.`,
		Example: "  novaplan operator tasks\n  novaplan operator tasks beta",
		Args:    cli.MaxArgs(1, "the name of a member"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return connect.WithServerOrSocket(cmd.Context(), c, func(s *connect.Session) error {
				all, err := s.Tasks(cmd.Context())
				if err != nil {
					err = connect.RetryStale(cmd.Context(), c, err, func(member *connect.Session) error {
						all, err = member.Tasks(cmd.Context())
						return err
					})
				}
				if err == nil && len(args) == 1 {
					err = keepMember(all, args[0])
				}
				if err != nil {
					return err
				}
				if asJSON {
					return render.WriteJSON(c.Out, all)
				}
				_, err = fmt.Fprint(c.Out, taskTables(all, time.Now(), c.Layout()))
				return err
			})
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON document")
	return cmd
}

// keepMember drops what isn't about one member.
func keepMember(all *wire.Tasks, member string) error {
	all.Tasks = slices.DeleteFunc(all.Tasks, func(t wire.Task) bool { return t.Member != member })
	all.Unknown = slices.DeleteFunc(all.Unknown, func(name string) bool { return name != member })
	if len(all.Tasks)+len(all.Unknown) == 0 {
		return fmt.Errorf("no member %q votes; `novaplan operator raft list` lists the members", member)
	}
	return nil
}

// taskTables returns a table for each member, each followed by the errors that still hold.
func taskTables(all *wire.Tasks, now time.Time, o render.Options) string {
	var parts []string
	for rest := all.Tasks; len(rest) > 0; {
		member := rest[0].Member
		n := slices.IndexFunc(rest, func(t wire.Task) bool { return t.Member != member })
		if n < 0 {
			n = len(rest)
		}
		heading := ""
		if member != "" {
			heading = "Server " + escape.Line(member) + ":\n"
		}
		parts, rest = append(parts, heading+taskTable(rest[:n], now, o)), rest[n:]
	}
	for _, member := range all.Unknown {
		parts = append(parts, "Server "+escape.Line(member)+" doesn't answer, or is of an older release.\n")
	}
	return cmp.Or(strings.Join(parts, "\n"), "No task runs here.\n")
}

func taskTable(tasks []wire.Task, now time.Time, o render.Options) string {
	table, errs := o.Table(), o.ProseTable()
	table.Row("TASK", "EVERY", "STATE", "LAST SUCCESS", "WHAT IT DOES")
	errs.Row("TASK", "WHEN", "ERROR")
	hasErrors := false
	for i := range tasks {
		t, every, success := &tasks[i], "-", "-"
		if t.PeriodSeconds > 0 {
			every = render.Duration(int(t.PeriodSeconds))
		}
		if !t.LastSuccess.IsZero() {
			success = render.Age(now.Sub(t.LastSuccess)) + " ago"
		}
		table.Row(t.Name, every, describeTask(t, now), success, t.About)
		if t.Failures > 0 || t.Postponed {
			hasErrors = true
			errs.Row(t.Name, render.Age(now.Sub(t.LastErrorAt))+" ago", t.LastError)
		}
	}
	if !hasErrors {
		return table.String()
	}
	return table.String() + "\n" + errs.String()
}

func describeTask(t *wire.Task, now time.Time) string {
	switch {
	case t.Hanging:
		return "hanging for " + render.Age(now.Sub(t.BusySince))
	case t.Failures > 0:
		return "failed " + render.Count(t.Failures, "time")
	case !t.BusySince.IsZero():
		return "busy for " + render.Age(now.Sub(t.BusySince))
	case t.Postponed:
		return "waiting"
	case !t.LoopSince.IsZero():
		return "running for " + render.Age(now.Sub(t.LoopSince))
	}
	return "idle"
}
