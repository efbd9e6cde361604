package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"strconv"
	"time"

	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/drift"
)

// initialSettings are the attributes of the block settings: what a record begins with in which nobody has set anything.
func initialSettings() []configSetting {
	number := func(most int64, field func(*state.Settings) *int) func(*configReader, cty.Value) error {
		return func(r *configReader, v cty.Value) error {
			n, exact := v.AsBigFloat().Int64()
			if exact != 0 || n < 0 || n > most {
				return fmt.Errorf("%s: want a whole number from 0 to %d", v.AsBigFloat().Text('g', 10), most)
			}
			*field(r.c.Settings) = int(n)
			return nil
		}
	}
	return []configSetting{
		{"auto_apply", cty.String, configWord(func(c *serverConfig) *string { return (*string)(&c.Settings.AutoApply) },
			string(state.ApplyAll), string(state.ApplySafe), string(state.ApplyNone))},
		{"max_changes", cty.Number, number(1<<30, func(s *state.Settings) *int { return &s.CapCount })},
		{"max_percent", cty.Number, number(100, func(s *state.Settings) *int { return &s.CapPercent })},
		{"token_lifetime", cty.String, func(r *configReader, v cty.Value) error {
			if err := (*period)(&r.c.Settings.TokenLifetime).Set(v.AsString()); err != nil {
				return err
			}
			return checkLifetime(r.c.Settings.TokenLifetime)
		}},
		{"drift", cty.Map(cty.String), func(r *configReader, v cty.Value) error {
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

// settings gives the cap that isn't there its default.
func (c *configCheck) settings() {
	if c.Settings == nil {
		return
	}
	_, count := c.at["max_changes"]
	_, percent := c.at["max_percent"]
	switch {
	case count && percent && c.Settings.CapCount == 0 && c.Settings.CapPercent == 0:
		c.bad("max_changes", "A cap of nothing",
			"To have nothing changed without a question, write auto_apply = \"none\".")
	case !count && !percent:
	case !count:
		c.Settings.CapCount = state.DefaultCapCount
	case !percent:
		c.Settings.CapPercent = state.DefaultCapPercent
	}
}

// settingsRecord is where settings are kept.
type settingsRecord interface {
	State() state.State
	Changes() <-chan struct{}
	Propose(context.Context, state.Command) (state.Result, error)
}

// settingsAgain is the time until settings are proposed again that could not be set.
const settingsAgain = time.Second

// beginning brings the settings of a configuration into a record in which nobody has set any. A record that has others
// keeps them: they are alike on all members, and a file of one member must not undo what an admin has set.
type beginning struct {
	record settingsRecord
	want   *state.Settings // nil: the configuration has none
	by     string
	log    *slog.Logger
}

// bring returns when the record has settings to go by, or ctx ends. Before, nothing may be done that wasn't asked for:
// the defaults may let happen what the configuration forbids.
func (b *beginning) bring(ctx context.Context) error {
	said := ""
	say := func(text string, about ...any) {
		if said != text {
			b.log.Warn(text+"; until then nothing is mended, and nothing of spec_dir applied", about...)
		}
		said = text
	}
	for {
		changes := b.record.Changes()
		st := b.record.State()
		switch {
		case b.want == nil || len(unheededBy(st.Settings, *b.want)) == 0:
			return nil
		case !nobodySet(st.Settings):
			b.log.Warn("the record has other settings than the configuration, and goes by its own",
				"in_force", settingsText(st.Settings), "configured", settingsText(*b.want))
			return nil
		case st.Level < b.want.Level():
			say("the settings of the configuration wait for all members to know settings")
		default:
			err := b.propose(ctx, st.Settings)
			if err == nil {
				b.log.Info("the record begins with the settings of the configuration",
					"settings", settingsText(*b.want))
				return nil
			}
			say("the settings of the configuration can't be set", "error", err)
		}
		again := time.NewTimer(settingsAgain)
		select {
		case <-ctx.Done():
			again.Stop()
			return ctx.Err()
		case <-changes:
			again.Stop()
		case <-again.C:
		}
	}
}

func (b *beginning) propose(ctx context.Context, was state.Settings) error {
	r, err := b.record.Propose(ctx, state.Command{
		SetSettings: &state.SetSettings{Settings: *b.want, Was: &was, By: b.by},
	})
	if err == nil && r.Refused != nil {
		err = r.Refused
	}
	return err
}

// nobodySet: whoever sets settings, sets auto_apply and a cap with them.
func nobodySet(s state.Settings) bool { return reflect.ValueOf(s).IsZero() }

// beginSettings waits until the record has settings to go by.
func (s *server) beginSettings(ctx context.Context) error {
	b := beginning{record: s.node, want: s.conf.Settings, by: "configuration of " + s.conf.Name, log: s.log}
	return b.bring(ctx)
}

// unheeded are the settings of this member's configuration that aren't in force.
func (s *server) unheeded() []wire.Unheeded {
	now := s.node.State().Settings
	if s.conf.Settings == nil || nobodySet(now) {
		return nil // they come into force, or are
	}
	return unheededBy(now, *s.conf.Settings)
}

func unheededBy(now, want state.Settings) (all []wire.Unheeded) {
	differ := func(name, inForce, configured string) {
		if inForce != configured {
			all = append(all, wire.Unheeded{Name: name, InForce: inForce, Configured: configured})
		}
	}
	count, percent := now.Cap()
	wantCount, wantPercent := want.Cap()
	differ("auto_apply", string(now.Auto()), string(want.Auto()))
	differ("max_changes", strconv.Itoa(count), strconv.Itoa(wantCount))
	differ("max_percent", strconv.Itoa(percent), strconv.Itoa(wantPercent))
	differ("token_lifetime", state.LifetimeText(now.TokenLifetime), state.LifetimeText(want.TokenLifetime))
	for _, kind := range drift.Kinds() {
		differ("drift "+string(kind), string(drift.PolicyOf(now, kind)), string(drift.PolicyOf(want, kind)))
	}
	return all
}

func settingsText(s state.Settings) string {
	count, percent := s.Cap()
	text := fmt.Sprintf("auto_apply %s, max_changes %d, max_percent %d", s.Auto(), count, percent)
	for _, kind := range drift.Kinds() {
		if policy := s.Drift[string(kind)]; policy != "" {
			text += fmt.Sprintf(", %s %s", kind, policy)
		}
	}
	if s.TokenLifetime > 0 {
		text += ", token_lifetime " + state.LifetimeText(s.TokenLifetime)
	}
	return text
}
