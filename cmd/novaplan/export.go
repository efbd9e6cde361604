package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/apply"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/secrets"
	"github.com/novaplan/novaplan/internal/advise"
)

func newExport(c *cli.Context) *cobra.Command {
	var filesOnly bool
	cmd := &cobra.Command{
		Use:   "export STACK [DIR]",
		Short: "Turn a stack that OpenStack or EC2 clients have made into a folder",
		Long: `Export writes a spec for everything that OpenStack and EC2 clients have made in a stack. The spec goes
into a new folder, which by default is named after the stack. No guest is touched.

From then on you manage the stack through that folder. Clients still see their servers under the same
IDs and names, but their changes are refused with status 409. Use -files-only to look at the files
without handing the stack over.

User data is written in plain text, to files that only you can read. Passwords are left out, and
clients can't fetch them after the handover, so fetch those of Windows servers first. See
docs/servers/stacks.md.`,
		Example: "  novaplan export shop\n  novaplan export -files-only shop preview",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cli.UsageError(cmd, "export wants the name of a stack; `novaplan stacks list` lists them")
			}
			return cli.MaxArgs(2, "a stack and a folder")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if args[0] == "" || c.Stack != "" && c.Stack != args[0] {
				return cli.UsageError(cmd, "export wants the name of one stack")
			}
			return runExport(cmd.Context(), c, args[0], args[len(args)-1], filesOnly)
		},
	}
	cmd.Flags().BoolVar(&filesOnly, "files-only", false, "write the folder, but leave the stack with its clients")
	return cmd
}

// runExport writes a stack into the new folder dir. Unless filesOnly is set, it then hands the stack to that folder.
func runExport(ctx context.Context, c *cli.Context, stack, dir string, filesOnly bool) error {
	if _, err := os.Lstat(dir); err == nil {
		again := "export %s %s"
		if filesOnly {
			again += " -files-only"
		}
		return &wire.Error{
			Code: wire.CodeInvalid, Message: dir + " exists, and an export overwrites nothing",
			Detail: []string{"Name a new folder: " + advise.Command(again, stack, filepath.Clean(dir)+"-new")},
		}
	}
	var exported *wire.Export
	err := connect.WithServer(ctx, c, func(s *connect.Session) (err error) {
		exported, err = s.ForStack(stack).Export(ctx)
		return err
	})
	if e, ok := errors.AsType[*wire.Error](err); ok && (connect.Server(c) == nil || e.Code == wire.CodeNotFound) {
		e.Message = "export takes a stack that API clients have made on a server: " + e.Message
		e.Detail = append(e.Detail, "For the disk of a guest, run "+advise.Command("download %s %s", stack, stack+".qcow2")+".")
	}
	if err != nil {
		return err
	}
	if err := writeExportFolder(dir, exported.Files); err != nil {
		return fmt.Errorf("write %s: %w", dir, err)
	}
	fmt.Fprintf(c.Out, "Wrote stack %s to %s: %s.\n", stack, dir, render.Count(len(exported.Files), "file"))
	for _, note := range exported.Notes {
		c.Warnf("%s", render.Printable(note))
	}
	if slices.ContainsFunc(exported.Files, func(f wire.ExportFile) bool { return f.Secret }) {
		c.Notef("The files in user-data are not sealed. Look for secrets in them before you commit them.")
	}
	if filesOnly {
		c.Notef("The stack was not handed over, so this folder can't be applied while clients own it.")
		return nil
	}
	return handOver(ctx, c, dir, exported)
}

// handOver evaluates the folder from the disk, and gives the stack to it.
func handOver(ctx context.Context, c *cli.Context, dir string, exported *wire.Export) error {
	p, err := planning.OpenWithRequest(ctx, c, dir, &planning.Source{}, "export")
	if err != nil {
		return withdrawExport(c, dir, err)
	}
	defer p.Session.Close()
	done, err := p.Session.HandOver(ctx,
		wire.HandOverRequest{Version: exported.Version, Spec: p.Request.Spec, By: cli.UserAtHost()})
	if e, ok := errors.AsType[*wire.Error](err); ok && (e.Code == wire.CodeForbidden || e.Code == wire.CodeOldMember) {
		return withdrawExport(c, dir, err)
	} else if err != nil {
		// The answer may have been lost, or be that to a repetition, so the files stay whatever it says.
		c.Notef("%s is kept. If `novaplan stacks list` says that clients own the stack, remove it and export again.",
			dir)
		return err
	}
	fmt.Fprintf(c.Out, "The folder owns the stack now, as revision %d. Clients can still read it.\n", done.Revision)
	err = restamp(ctx, c, p)
	for try := 1; try < restampTries && errors.Is(err, errStaleRestamp); try++ {
		err = restamp(ctx, c, p)
	}
	if err != nil {
		c.Warnf("run %s: %v", advise.Command("plan %s", dir), err)
	}
	return nil
}

// withdrawExport removes the new folder of a stack that has certainly stayed with its clients.
func withdrawExport(c *cli.Context, dir string, cause error) error {
	c.Notef("The stack was not handed over, so %s is removed again. -files-only keeps it.", dir)
	if err := os.RemoveAll(dir); err != nil {
		c.Warnf("%v", err)
	}
	return cause
}

// restampTries is how often the new addresses are planned, because a server may work on the guests meanwhile.
const restampTries = 5

var errStaleRestamp = errors.New("the guests kept changing, so their domains are stamped with their old addresses")

// restamp writes the new addresses into the stamps on the domains, so that the first plan is empty. It leaves whatever
// needs more than that, such as a crashed guest, to the user's own apply, but waits for work that has begun.
func restamp(ctx context.Context, c *cli.Context, p *planning.Proposal) error {
	if err := p.PlanAndCheck(ctx, c, wire.Options{}, secrets.ForApply); err != nil || p.Plan.Empty() {
		return err
	}
	var rest error
	if others := notRenamed(p.Plan); len(others) > 0 {
		rest = fmt.Errorf("there is work left on %s", render.Count(len(others), "block"))
		if err := p.PlanAndCheck(ctx, c, wire.Options{Exclude: others}, secrets.ForApply); err != nil {
			return errors.Join(rest, err)
		}
	}
	if p.Plan.Blocked() || len(notRenamed(p.Plan)) > 0 {
		return errors.New("not every guest is as its block says")
	}
	request := p.ApplyRequest("the addresses of the export", "")
	outcome, err := apply.Submit(ctx, p.Session, request, func(wire.Event) error { return nil })
	switch {
	case err != nil:
	case outcome.Stale != nil:
		err = errStaleRestamp
	case len(outcome.Result.Failed)+len(outcome.Result.Left) > 0:
		err = errors.New("some work on the guests has failed or is left, so domains may have their old addresses")
	}
	return errors.Join(rest, err)
}

// notRenamed returns the addresses for which a plan asks for anything but a new address. It asks nothing for work that
// is approved already, such as a rename that the drift controller has begun, and an apply waits for that too.
func notRenamed(p *wire.Plan) (addresses []string) {
	for i := range p.Changes {
		if ch := &p.Changes[i]; ch.Action != "rename" && ch.Action != "continue" && !ch.IsBlockEdit() {
			addresses = append(addresses, ch.Address)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(addresses)))
}
