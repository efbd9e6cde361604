package config

import (
	"errors"
	"fmt"
	"time"

	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/drift"
)

const day = 24 * time.Hour

// settingsAttributes returns the attributes of the settings block, which initialize a record that has no settings.
func settingsAttributes() []attribute {
	number := func(most int64, field func(*state.Settings) *int) func(*reader, cty.Value) error {
		return func(r *reader, v cty.Value) error {
			n, exact := v.AsBigFloat().Int64()
			if exact != 0 || n < 0 || n > most {
				return fmt.Errorf("%s: want a whole number from 0 to %d", v.AsBigFloat().Text('g', 10), most)
			}
			*field(r.c.Settings) = int(n)
			return nil
		}
	}
	return []attribute{
		{"auto_apply", cty.String, setEnum(func(c *Config) *string { return (*string)(&c.Settings.AutoApply) },
			string(state.ApplyAll), string(state.ApplySafe), string(state.ApplyNone))},
		{"max_changes", cty.Number, number(1<<30, func(s *state.Settings) *int { return &s.CapCount })},
		{"max_percent", cty.Number, number(100, func(s *state.Settings) *int { return &s.CapPercent })},
		{"token_lifetime", cty.String, func(r *reader, v cty.Value) error {
			if err := (*Period)(&r.c.Settings.TokenLifetime).Set(v.AsString()); err != nil {
				return err
			}
			return CheckTokenLifetime(r.c.Settings.TokenLifetime)
		}},
		{"drift", cty.Map(cty.String), func(r *reader, v cty.Value) error {
			r.c.Settings.Drift = map[string]state.DriftPolicy{}
			for kind, policy := range v.AsValueMap() {
				if policy.IsNull() {
					return errors.New("a policy is null")
				}
				r.c.Settings.Drift[kind] = state.DriftPolicy(policy.AsString())
			}
			return drift.Check(r.c.Settings.Drift)
		}},
	}
}

// completeSettings checks the two change caps, and fills in the default if only one is set.
func (c *checker) completeSettings() {
	if c.Settings == nil {
		return
	}
	_, count := c.ranges["max_changes"]
	_, percent := c.ranges["max_percent"]
	switch {
	case count && percent && c.Settings.CapCount == 0 && c.Settings.CapPercent == 0:
		c.errorf("max_changes", "A limit of zero",
			"To have nothing changed without a question, write auto_apply = \"none\".")
	case !count && !percent:
	case !count:
		c.Settings.CapCount = state.DefaultCapCount
	case !percent:
		c.Settings.CapPercent = state.DefaultCapPercent
	}
}

// CheckTokenLifetime refuses a default lifetime of tokens that the API can't express.
func CheckTokenLifetime(d time.Duration) error {
	if d < 0 || d%time.Second != 0 || d > 3650*day {
		return fmt.Errorf("%s: want whole seconds up to ten years, such as 90d, or never", d)
	}
	return nil
}
