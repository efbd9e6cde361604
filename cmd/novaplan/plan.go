package main

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/secrets"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/tuning"
	"github.com/novaplan/novaplan/internal/advise"
)

const planLong = `Plan compares the spec with the hosts and shows what novaplan apply would do. It changes nothing. The
most serious things come first: what is blocked, then terminations, interruptions, moves and creations.

Each row begins with a sign. A ! in the sign means that the guest is interrupted.
  +     create an instance, a volume or a snapshot, or claim a host
  -     terminate an instance, or delete a volume or a snapshot; its disks go to the trash
  -/+   rebuild with a new root disk; the old one goes to the trash
  ~     change in place
  !~    restart
  ->    live-migrate
  !>    cold-migrate
  !!>   evacuate from a dead host
  .     forget a guest, which stays as it is but is no longer managed

The last line sums the plan up. "DESTROYS n disks" counts every disk and volume that is replaced or goes
to the trash.`

func newPlan(c *cli.Context) *cobra.Command {
	var flags planning.Options
	var out string
	var detailed bool
	cmd := &cobra.Command{
		Use:   "plan [DIR]",
		Short: "Show what apply would do, and why",
		Long:  planLong,
		Example: `  novaplan plan
  novaplan plan -out fleet.plan && novaplan apply fleet.plan
  novaplan plan -simulate -var 'drain=["b3"]'   # try a change on simulated hosts
  novaplan plan -lose kvm2 -drain kvm3           # see what a failure during a drain would mean
  novaplan plan -o markdown > comment.md         # write a comment for a merge request`,
		Args: cli.MaxArgs(1, "one folder"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.WithComment(c, func() error {
				return runPlan(c, cmd, cli.DirArg(args), &flags, out, detailed)
			})
		},
	}
	addPlanFlags(cmd, &flags)
	cmd.Flags().Lookup("output").Usage =
		"print the plan in this `FORMAT`: text, wide for one row per change, or markdown"
	cmd.Flags().BoolVar(&flags.Destroy, "destroy", false, "plan to terminate everything in the spec")
	cmd.Flags().StringArrayVar(&flags.Lose, "lose", nil,
		"plan as if this `HOST` or zone were dead and fenced; repeatable")
	cmd.Flags().StringArrayVar(&flags.Drain, "drain", nil, "plan as if this `HOST` or zone were draining; repeatable")
	cmd.Flags().StringVar(&out, "out", "", "save the plan to `FILE`, so that apply can carry out exactly this plan")
	cmd.Flags().BoolVar(&detailed, "detailed-exitcode", false,
		"exit with 0 for no changes, 2 for changes, and 1 for an error or a host that was left out")
	return cmd
}

func runPlan(c *cli.Context, cmd *cobra.Command, dir string, flags *planning.Options, out string, detailed bool) error {
	if err := checkPlanFlags(cmd, flags); err != nil {
		return err
	}
	isWhatIf := len(flags.Lose)+len(flags.Drain) > 0
	if isWhatIf && (out != "" || flags.Destroy) {
		return cli.UsageError(cmd,
			"-lose and -drain only ask what would follow, so they go with neither -out nor -destroy")
	}
	defer tuning.LimitGarbage(tuning.PlanGarbage)()
	purpose := secrets.ForPreview
	if out != "" {
		purpose = secrets.ForApply
	}
	p, err := planning.Plan(cmd.Context(), c, dir, flags, purpose)
	if err != nil {
		return err
	}
	defer p.Session.Close()
	if p.KeyLost {
		secrets.WarnKeyLost(c, p.Session.Peer)
	}
	if err := p.ReviewForFollower(cmd.Context()); err != nil {
		return err
	}
	if out != "" {
		if err := p.Save(out); err != nil {
			return err
		}
	}
	if err := p.Show(c, flags); err != nil {
		return err
	}
	if out != "" {
		c.Notef("\nSaved. To carry out exactly this: %s", advise.Command("apply %s", out))
	}
	if isWhatIf {
		c.Notef("\nThis only assumes that those hosts are lost or draining. Nothing was changed.")
	}
	switch {
	case p.Plan.Blocked():
		return cli.ExitCode(cli.ExitFailure)
	case detailed && !p.Plan.Empty():
		return cli.ExitCode(cli.ExitChanges)
	case detailed && p.Plan.Incomplete():
		return errors.New("not every host could be read, so it is not known whether there is anything to do")
	}
	return nil
}
