package daemon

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

// settingsRecord is the part of a cluster node that a settingsSeeder needs.
type settingsRecord interface {
	State() state.State
	Changes() <-chan struct{}
	Propose(context.Context, state.Command) (state.Result, error)
}

// settingsRetryDelay is the delay before a failed proposal of settings is repeated.
const settingsRetryDelay = time.Second

// settingsSeeder writes the configured settings into a record that has none. Existing settings stay: they apply to all
// members, and one member's file must not undo an admin's change.
type settingsSeeder struct {
	record settingsRecord
	want   *state.Settings // nil: the configuration has none
	by     string
	log    *slog.Logger
}

// seed returns once the record's settings are valid, or ctx ends. No automatic change may happen before, because the
// defaults may allow more than the configuration does.
func (s *settingsSeeder) seed(ctx context.Context) error {
	lastWarning := ""
	warnOnce := func(text string, attrs ...any) {
		if lastWarning != text {
			s.log.Warn(text+"; until then nothing is mended, and nothing of spec_dir applied", attrs...)
		}
		lastWarning = text
	}
	for {
		changes := s.record.Changes()
		st := s.record.State()
		switch {
		case s.want == nil || len(diffSettings(st.Settings, *s.want)) == 0:
			return nil
		case !isUnset(st.Settings):
			s.log.Warn("the record has other settings than the configuration, and goes by its own",
				"in_force", settingsText(st.Settings), "configured", settingsText(*s.want))
			return nil
		default:
			err := s.propose(ctx, st.Settings)
			if err == nil {
				s.log.Info("the record begins with the settings of the configuration",
					"settings", settingsText(*s.want))
				return nil
			}
			warnOnce("the settings of the configuration can't be set", "error", err)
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

func (s *settingsSeeder) propose(ctx context.Context, was state.Settings) error {
	r, err := s.record.Propose(ctx, state.Command{
		SetSettings: &state.SetSettings{Settings: *s.want, Was: &was, By: s.by},
	})
	if err == nil && r.Refused != nil {
		err = r.Refused
	}
	return err
}

// isUnset reports whether settings were never set. Setting any of them also stores auto_apply and a cap.
func isUnset(s state.Settings) bool { return reflect.ValueOf(s).IsZero() }

// seedSettings waits until the record has its initial settings.
func (s *server) seedSettings(ctx context.Context) error {
	b := settingsSeeder{record: s.node, want: s.conf.Settings, by: "configuration of " + s.conf.Name, log: s.log}
	return b.seed(ctx)
}

// overriddenSettings returns the configured settings that differ from those in force.
func (s *server) overriddenSettings() []wire.OverriddenSetting {
	now := s.node.State().Settings
	if s.conf.Settings == nil || isUnset(now) {
		return nil // There are none, or they are about to be seeded.
	}
	return diffSettings(now, *s.conf.Settings)
}

func diffSettings(now, want state.Settings) (all []wire.OverriddenSetting) {
	differ := func(name, inForce, configured string) {
		if inForce != configured {
			all = append(all, wire.OverriddenSetting{Name: name, InForce: inForce, Configured: configured})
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
