package main

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/apply"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/operator"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/watcher"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
	"github.com/novaplan/novaplan/spec/watch"
)

const watchLong = `Watch applies the spec whenever you save a file in the folder. A spec with mistakes changes nothing,
and neither does an empty folder. Between saves, watch checks the hosts, reports where they differ from
the spec, and repairs what it may without asking. If the fleet has servers, they do the checks and
repairs.

-auto-apply decides which changes are applied without asking:
  safe   all except those that terminate, forget, rebuild or interrupt a guest, detach or delete a
         volume, delete a snapshot, or weaken a protection
  all    all changes
  none   only backups, downloads of images that are kept ready, and the expiry of unconfirmed resizes

Watch also asks if a plan changes more instances than both -max-changes and -max-percent allow. New
instances and drains don't count. When it asks, type yes, or save another version. A new save replaces
the work that hasn't begun yet.

With -repository it follows a git branch instead, using this machine's git and keys. DIR then only holds
the record. After a force-push it asks first. See docs/changes/watch.md and docs/changes/gitops.md.`

func newWatch(c *cli.Context) *cobra.Command {
	var flags watcher.Options
	var readRepository func() error
	cmd := &cobra.Command{
		Use:   "watch [DIR]",
		Short: "Apply the spec whenever it is saved or pushed",
		Long:  watchLong,
		Example: `  novaplan watch
  novaplan watch -auto-apply none        # show a plan at every save, and ask
  novaplan watch -simulate               # on simulated hosts
  novaplan watch -repository git@git.example.org:ops/fleet.git -path prod`,
		Args: cli.MaxArgs(1, "one folder"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cmp.Or(checkWatchFlags(cmd, &flags), readRepository()); err != nil {
				return err
			}
			if !flags.Simulate && connect.ServerOfSpec(c, cli.DirArg(args)) != nil {
				if cmd.Flags().Changed("parallelism") {
					apply.WarnParallelism(c, "the server")
				}
				if cmd.Flags().Changed("look-interval") {
					c.Notef("Warning: -look-interval has no effect here: the server looks at the hosts, " +
						"by the look_interval of its server.hcl")
				}
			}
			return watcher.Run(cmd.Context(), c, cli.DirArg(args), &flags)
		},
	}
	addSourceFlags(cmd, &flags.Source)
	f := cmd.Flags()
	f.StringVar(&flags.AutoApply, "auto-apply", string(planner.AutoSafe),
		"apply these `CHANGES` without asking: all, safe or none")
	f.IntVar(&flags.MaxChanges, "max-changes", state.DefaultCapCount,
		"change up to `N` instances without asking, or -max-percent if that is more")
	f.Float64Var(&flags.MaxPercent, "max-percent", 100*planner.DefaultCapShare,
		"change up to `PERCENT` of all instances without asking, or -max-changes if that is more")
	addParallelismFlag(cmd, &flags.Parallelism)
	f.DurationVar(&flags.Debounce, "debounce", watch.DefaultQuiet,
		"read the folder once it has been unchanged for this long")
	f.DurationVar(&flags.ObserveInterval, "look-interval", driftcontrol.DefaultInterval,
		"check each host fully about this often")
	readRepository = addRepositoryFlags(cmd, &flags)
	for _, name := range limitFlags {
		f.Lookup(name).Hidden = false
	}
	return cmd
}

func checkWatchFlags(cmd *cobra.Command, f *watcher.Options) error {
	switch planner.AutoApply(f.AutoApply) {
	case planner.AutoAll, planner.AutoSafe, planner.AutoNone:
	default:
		return cli.UsageError(cmd, fmt.Sprintf("-auto-apply %s: want all, safe or none", f.AutoApply))
	}
	switch {
	case f.Parallelism < 1:
		return cli.UsageError(cmd, fmt.Sprintf("-parallelism %d: want 1 or more", f.Parallelism))
	case f.ObserveInterval < config.MinObserveInterval:
		return cli.UsageError(cmd,
			fmt.Sprintf("-look-interval %v: want %v or more", f.ObserveInterval, config.MinObserveInterval))
	case f.MaxChanges < 0:
		return cli.UsageError(cmd, fmt.Sprintf("-max-changes %d: want 0 or more", f.MaxChanges))
	case f.MaxPercent < 0 || f.MaxPercent > 100:
		return cli.UsageError(cmd, fmt.Sprintf("-max-percent %v: want a number from 0 to 100", f.MaxPercent))
	case f.MaxChanges == 0 && f.MaxPercent == 0:
		return cli.UsageError(cmd, operator.ZeroCapMessage)
	case f.Limits.MemoryMiB < 16 || f.Limits.CPUSeconds < 1:
		return cli.UsageError(cmd, "-max-memory and -max-cpu: want at least 16 MiB and 1 second")
	}
	return nil
}
