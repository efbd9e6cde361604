package main

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/apply"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/tuning"
	"github.com/novaplan/novaplan/spec"
)

func newApply(c *cli.Context) *cobra.Command {
	var flags apply.Options
	cmd := &cobra.Command{
		Use:   "apply [DIR|PLANFILE]",
		Short: "Make the fleet match the spec, after showing the plan and asking",
		Long: `Apply makes the fleet match the spec. It shows the plan, asks for confirmation, and carries the plan
out. Given a file from novaplan plan -out, it carries out exactly that plan without asking, or refuses
if the plan has gone stale.

Without -target and -exclude, apply also fails if it has to leave out work that is due: a backup, a
verification, the round of a replica, or a change on a host that doesn't answer. It does the rest first.

Press Ctrl-C once to start no more operations and let the running ones finish. Press it again to abort
those too; if a server or novaplan watch runs them, they continue without you. The next apply finishes
or undoes whatever was interrupted.

With -auto-approve, apply stops rather than undo what somebody else has just applied. It also destroys
nothing if your git checkout lacks the commit that was applied last, or git can't tell, unless you add
-allow-older. Nor does a forgotten variable harm a guest, unless you add -allow-defaults.`,
		Example: `  novaplan apply
  novaplan apply -auto-approve -json > events.ndjson
  novaplan apply fleet.plan`,
		Args: cli.MaxArgs(1, "one folder or saved plan"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runApply(c, cmd, cli.DirArg(args), &flags, "apply")
		},
	}
	addPlanFlags(cmd, &flags.Options)
	addApprovalFlags(cmd, &flags)
	cmd.Flags().BoolVar(&flags.Destroy, "destroy", false, "terminate everything in the spec, as novaplan destroy does")
	cmd.Flags().BoolVar(&flags.AllowOlder, "allow-older", false,
		"let -auto-approve destroy guests and disks even if the checkout lacks the commit applied last")
	cmd.Flags().BoolVar(&flags.AllowDefaults, "allow-defaults", false,
		"let -auto-approve harm guests even if variables of the last apply are not given")
	return cmd
}

func runApply(c *cli.Context, cmd *cobra.Command, path string, flags *apply.Options, command string) error {
	if err := checkPlanFlags(cmd, &flags.Options); err != nil {
		return err
	}
	if flags.Parallelism < 1 {
		return cli.UsageError(cmd, fmt.Sprintf("-parallelism %d: want 1 or more", flags.Parallelism))
	}
	if !flags.Simulate && cmd.Flags().Changed("parallelism") && connect.ServerOfSpec(c, path) != nil {
		apply.WarnParallelism(c, "the server")
	}
	saved := isFile(path)
	if saved && command == "destroy" {
		return cli.UsageError(cmd, path+" is a file; destroy takes the folder of a spec")
	}
	if saved {
		if err := checkSavedPlanFlags(cmd); err != nil {
			return err
		}
	} else if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) && specdir.CheckPath(path) == nil {
		missing := &wire.Error{Code: wire.CodeNotFound, Message: "there is no folder and no saved plan " + path}
		return withEquivalent(missing, command)
	}
	if flags.JSON && !flags.AutoApprove && !saved {
		return cli.UsageError(cmd, "-json can't ask: it needs -auto-approve or a saved plan")
	}
	defer tuning.LimitGarbage(tuning.ApplyGarbage)()
	if saved {
		return apply.SavedPlan(cmd.Context(), c, path, flags, command)
	}
	return apply.Folder(cmd.Context(), c, path, flags, command)
}

// isFile reports whether path is a regular file, and so a saved plan rather than a folder.
func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

// checkSavedPlanFlags refuses flags that would have to change a saved plan.
func checkSavedPlanFlags(cmd *cobra.Command) error {
	for _, name := range []string{
		"target", "exclude", "destroy", "allow-partial", "make-room", "fresh", "simulate", "var", "var-file",
	} {
		if f := cmd.Flags().Lookup(name); f != nil && f.Changed {
			return cli.UsageError(cmd,
				fmt.Sprintf("-%s doesn't go with a saved plan, which is carried out as it is; "+
					"give it to novaplan plan -out", name))
		}
	}
	return nil
}

// checkApprovalFlags is checkPlanFlags for a command that carries its plan out, and takes no saved one.
func checkApprovalFlags(cmd *cobra.Command, flags *apply.Options) error {
	if err := checkPlanFlags(cmd, &flags.Options); err != nil {
		return err
	}
	if flags.JSON && !flags.AutoApprove {
		return cli.UsageError(cmd, "-json can't ask: it needs -auto-approve")
	}
	return nil
}

// runRecorded checks the flags, and applies a spec that the record holds.
func runRecorded(
	c *cli.Context, cmd *cobra.Command, dir string, from wire.From, flags *apply.Options, command string,
) error {
	if err := checkApprovalFlags(cmd, flags); err != nil {
		return err
	}
	noteStackOf(c, flags.Asks)
	flags.ParallelismSet = cmd.Flags().Changed("parallelism")
	switch command {
	case "start":
		return apply.Power(cmd.Context(), c, dir, flags, command, spec.Running)
	case "stop":
		return apply.Power(cmd.Context(), c, dir, flags, command, spec.Stopped)
	}
	return apply.Recorded(cmd.Context(), c, dir, from, flags, command)
}
