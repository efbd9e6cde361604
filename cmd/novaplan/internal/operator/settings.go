package operator

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/planner/drift"
)

func newSettings(c *cli.Context) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "settings",
		Short: "Show and change what the servers do without asking",
		Long: `Settings say which changes the servers apply without approval from a folder or repository that they
follow, how many at once, and which drift they repair. They are kept in the record, so a change takes effect on all
servers at once. They don't affect novaplan watch, which has flags of its own.`,
		Args: cli.NoSubcommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newSettingsGet(c), newSettingsSet(c))
	return cmd
}

func newSettingsGet(c *cli.Context) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "get",
		Short: "Show the settings",
		Args:  cli.MaxArgs(0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return connect.WithServerOrSocket(cmd.Context(), c, func(s *connect.Session) error {
				now, err := s.Settings(cmd.Context())
				if err != nil {
					return err
				}
				if asJSON {
					return render.WriteJSON(c.Out, now)
				}
				_, err = fmt.Fprint(c.Out, settingsTable(now, c.Layout()))
				return err
			})
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON document")
	return cmd
}

// settingsTable lists all settings, including those at their defaults.
func settingsTable(now *wire.Settings, o render.Options) string {
	policies := state.Settings{Drift: map[string]state.DriftPolicy{}}
	for kind, policy := range now.Drift {
		policies.Drift[kind] = state.DriftPolicy(policy)
	}
	t := o.Table()
	t.Row("SETTING", "VALUE")
	t.Row("auto-apply", now.AutoApply)
	t.Row("max-changes", fmt.Sprint(now.CapCount))
	t.Row("max-percent", fmt.Sprint(now.CapPercent))
	for _, kind := range drift.Kinds() {
		value := string(drift.PolicyOf(policies, kind))
		if now.Drift[string(kind)] == "" {
			value += " (default)"
		}
		t.Row("drift "+string(kind), value)
	}
	var lifetime time.Duration
	if now.TokenSeconds != nil {
		lifetime = time.Duration(*now.TokenSeconds) * time.Second
	}
	t.Row("token-lifetime", state.LifetimeText(lifetime))
	return t.String()
}

// defaultPolicy is the value of -drift that resets a kind of drift.
const defaultPolicy = "default"

// settingsFlags are the flags of settings set. Only those given on the command line take effect.
type settingsFlags struct {
	auto           string
	count, percent int
	drift          map[string]string
	lifetime       time.Duration
}

func newSettingsSet(c *cli.Context) *cobra.Command {
	var f settingsFlags
	cmd := &cobra.Command{
		Use:   "set",
		Short: "Change the settings that you name",
		Example: `  novaplan operator settings set -auto-apply none
  novaplan operator settings set -max-changes 5 -max-percent 10
  novaplan operator settings set -drift stopped=report,redefined=mend -drift paused=default
  novaplan operator settings set -token-lifetime 90d`,
		Args: cli.MaxArgs(0, "no arguments: settings are flags"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := f.check(cmd); err != nil {
				return err
			}
			return connect.WithServerOrSocket(cmd.Context(), c, func(s *connect.Session) error {
				was, err := s.Settings(cmd.Context())
				if err != nil {
					return err
				}
				next := *was
				next.Drift = maps.Clone(was.Drift)
				f.applyTo(cmd, &next)
				if next.CapCount == 0 && next.CapPercent == 0 { // One of them may have been 0 already.
					return cli.UsageError(cmd, ZeroCapMessage)
				}
				if err := s.ReplaceSettings(cmd.Context(), *was, next); err != nil {
					return err
				}
				c.Notef("Set. Every member goes by it from now on.")
				return nil
			})
		},
	}
	cmd.Flags().StringVar(&f.auto,
		"auto-apply", "", "apply these `CHANGES` of a watched folder without approval: all, safe or none")
	cmd.Flags().IntVar(&f.count, "max-changes", 0,
		"change up to `N` instances without approval, or -max-percent if that is more")
	cmd.Flags().IntVar(&f.percent, "max-percent", 0,
		"change up to `N` percent of all instances without approval, or -max-changes if that is more")
	cmd.Flags().Var((*config.Period)(&f.lifetime),
		"token-lifetime", "how long new tokens are valid by default, such as 90d, or never")
	cmd.Flags().StringToStringVar(&f.drift, "drift", nil,
		"set `KIND=POLICY` for a kind of drift: mend, report, ignore or default; separate several with commas")
	return cmd
}

// ZeroCapMessage is the usage error for a change cap of zero, which the record would read as the default cap.
const ZeroCapMessage = "-max-changes 0 -max-percent 0: to have nothing changed without a question, use -auto-apply none"

func (f *settingsFlags) check(cmd *cobra.Command) error {
	given := cmd.Flags().Changed
	switch {
	case !slices.ContainsFunc([]string{"auto-apply", "max-changes", "max-percent", "drift", "token-lifetime"}, given):
		return cli.UsageError(cmd,
			"say what to set: -auto-apply, -max-changes, -max-percent, -drift or -token-lifetime")
	case given("auto-apply") && !slices.Contains([]string{"all", "safe", "none"}, f.auto):
		return cli.UsageError(cmd, fmt.Sprintf("-auto-apply %s: want all, safe or none", f.auto))
	case f.count < 0:
		return cli.UsageError(cmd, fmt.Sprintf("-max-changes %d: want 0 or more", f.count))
	case f.percent < 0 || f.percent > 100:
		return cli.UsageError(cmd, fmt.Sprintf("-max-percent %d: want a number from 0 to 100", f.percent))
	case given("max-changes") && given("max-percent") && f.count == 0 && f.percent == 0:
		return cli.UsageError(cmd, ZeroCapMessage)
	}
	if err := config.CheckTokenLifetime(f.lifetime); err != nil {
		return cli.UsageError(cmd, "-token-lifetime "+err.Error())
	}
	for _, kind := range slices.Sorted(maps.Keys(f.drift)) {
		policy := f.drift[kind]
		if policy == defaultPolicy {
			policy = string(state.DriftReport) // This policy is valid for every kind.
		}
		if err := drift.Check(map[string]state.DriftPolicy{kind: state.DriftPolicy(policy)}); err != nil {
			return cli.UsageError(cmd, "-"+strings.TrimSpace(err.Error()))
		}
	}
	return nil
}

// applyTo copies the flags that were given into s.
func (f *settingsFlags) applyTo(cmd *cobra.Command, s *wire.Settings) {
	given := cmd.Flags().Changed
	if given("auto-apply") {
		s.AutoApply = f.auto
	}
	if given("max-changes") {
		s.CapCount = f.count
	}
	if given("max-percent") {
		s.CapPercent = f.percent
	}
	if given("token-lifetime") {
		s.TokenSeconds = new(int64(f.lifetime / time.Second))
	}
	for kind, policy := range f.drift {
		if policy == defaultPolicy {
			delete(s.Drift, kind)
			continue
		}
		if s.Drift == nil {
			s.Drift = map[string]string{}
		}
		s.Drift[kind] = policy
	}
}
