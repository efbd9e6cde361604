package server

import (
	"context"
	"fmt"
	"log/slog"
	"reflect"
	"strconv"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/drift"
)

// settingsRecord is where settings are kept.
type settingsRecord interface {
	State() state.State
	Changes() <-chan struct{}
	Propose(context.Context, state.Command) (state.Result, error)
}

// settingsRetryDelay is the time until settings are proposed again that could not be set.
const settingsRetryDelay = time.Second

// settingsSeeder brings the settings of a configuration into a record in which nobody has set any. A record that has
// others keeps them: they are alike on all members, and a file of one member must not undo what an admin has set.
type settingsSeeder struct {
	record settingsRecord
	want   *state.Settings // nil: the configuration has none
	by     string
	log    *slog.Logger
}

// seed returns when the record has settings to go by, or ctx ends. Before, nothing may be done that wasn't asked for:
// the defaults may let happen what the configuration forbids.
func (b *settingsSeeder) seed(ctx context.Context) error {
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
		case b.want == nil || len(diffSettings(st.Settings, *b.want)) == 0:
			return nil
		case !isUnset(st.Settings):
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
		again := time.NewTimer(settingsRetryDelay)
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

func (b *settingsSeeder) propose(ctx context.Context, was state.Settings) error {
	r, err := b.record.Propose(ctx, state.Command{
		SetSettings: &state.SetSettings{Settings: *b.want, Was: &was, By: b.by},
	})
	if err == nil && r.Refused != nil {
		err = r.Refused
	}
	return err
}

// isUnset: whoever sets settings, sets auto_apply and a cap with them.
func isUnset(s state.Settings) bool { return reflect.ValueOf(s).IsZero() }

// seedSettings waits until the record has settings to go by.
func (s *server) seedSettings(ctx context.Context) error {
	b := settingsSeeder{record: s.node, want: s.conf.Settings, by: "configuration of " + s.conf.Name, log: s.log}
	return b.seed(ctx)
}

// overriddenSettings are the settings of this member's configuration that aren't in force.
func (s *server) overriddenSettings() []wire.Unheeded {
	now := s.node.State().Settings
	if s.conf.Settings == nil || isUnset(now) {
		return nil // they come into force, or are
	}
	return diffSettings(now, *s.conf.Settings)
}

func diffSettings(now, want state.Settings) (all []wire.Unheeded) {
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
