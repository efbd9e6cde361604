package state

import (
	"fmt"
	"maps"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// AutoApply selects the changes in a watched folder that are applied without approval.
type AutoApply string

// The auto-apply policies.
const (
	ApplyAll  AutoApply = "all"
	ApplySafe AutoApply = "safe" // nothing is destroyed, rebuilt or restarted
	ApplyNone AutoApply = "none"
)

// DriftPolicy selects how the drift controller handles a kind of drift.
type DriftPolicy string

// The drift policies.
const (
	DriftMend   DriftPolicy = "mend"
	DriftReport DriftPolicy = "report"
	DriftIgnore DriftPolicy = "ignore"
)

// Settings configure the controllers, whereas the spec describes the fleet.
type Settings struct {
	AutoApply AutoApply `json:"auto_apply,omitempty"` // "" means ApplySafe
	// CapCount and CapPercent limit how much one automatic apply may change; the larger limit applies. If both are 0,
	// the defaults apply. See planner.Cap.
	CapCount   int `json:"cap_count,omitempty"`
	CapPercent int `json:"cap_percent,omitempty"`
	// Drift holds the policies by kind of drift. Missing kinds use their default.
	Drift map[string]DriftPolicy `json:"drift,omitempty"`
	// TokenLifetime is the default lifetime of new tokens; 0 means unlimited.
	TokenLifetime time.Duration `json:"token_lifetime,omitempty"`
}

// Defaults of the settings.
const (
	DefaultCapCount   = 1
	DefaultCapPercent = 5
)

// Auto returns the auto-apply policy, or its default.
func (s Settings) Auto() AutoApply {
	if s.AutoApply == "" {
		return ApplySafe
	}
	return s.AutoApply
}

// Cap returns the limits on one automatic apply, or their defaults.
func (s Settings) Cap() (count, percent int) {
	if s.CapCount == 0 && s.CapPercent == 0 {
		return DefaultCapCount, DefaultCapPercent
	}
	return s.CapCount, s.CapPercent
}

// Same reports whether s and o are equal once defaults are applied.
func (s Settings) Same(o Settings) bool {
	count, percent := s.Cap()
	otherCount, otherPercent := o.Cap()
	return s.Auto() == o.Auto() && count == otherCount && percent == otherPercent && maps.Equal(s.Drift, o.Drift) &&
		s.TokenLifetime == o.TokenLifetime
}

// LifetimeText writes a token's lifetime as people type it: "90d", "36h0m0s" or "never".
func LifetimeText(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d == 0:
		return "never"
	case d%day == 0:
		return fmt.Sprintf("%dd", d/day)
	}
	return d.String()
}

// SetSettings replaces the settings.
type SetSettings struct {
	Settings Settings `json:"settings"`
	// Was, if not nil, holds the settings that the proposer read. The command is refused if they have changed since.
	Was     *Settings `json:"was,omitempty"`
	By      string    `json:"by,omitempty"`
	Request string    `json:"request,omitempty"`
	From    string    `json:"from,omitempty"`
}

// Note adds an event to the history and changes nothing else. Examples are a failed login and an opened console.
type Note struct {
	Kind    string       `json:"kind"`
	Message string       `json:"message"`
	Address spec.Address `json:"address,omitempty"`
	By      string       `json:"by,omitempty"`
	Request string       `json:"request,omitempty"`
	From    string       `json:"from,omitempty"`
	Tenant  string       `json:"tenant,omitempty"` // see Event.Tenant
}

func (t *transition) setSettings(c *SetSettings) *Refusal {
	if refused := t.requireLevel(levelContent); refused != nil && c.Settings.TokenLifetime != 0 {
		return refused
	}
	// A retry after a lost response finds its own settings in force, and succeeds.
	if c.Was != nil && !t.Settings.Same(*c.Was) && !t.Settings.Same(c.Settings) {
		return refuse(Stale, "the settings were changed meanwhile")
	}
	s := c.Settings
	switch s.AutoApply {
	case "", ApplyAll, ApplySafe, ApplyNone:
	default:
		return refuse(Invalid, "auto_apply %q: want all, safe or none", s.AutoApply)
	}
	if s.CapCount < 0 || s.CapPercent < 0 || s.CapPercent > 100 {
		return refuse(Invalid, "a cap of %d and %d percent", s.CapCount, s.CapPercent)
	}
	if s.TokenLifetime < 0 {
		return refuse(Invalid, "a token lifetime of %s", s.TokenLifetime)
	}
	for kind, policy := range s.Drift {
		switch policy {
		case DriftMend, DriftReport, DriftIgnore:
		default:
			return refuse(Invalid, "drift of %s: %q: want mend, report or ignore", kind, policy)
		}
	}
	message := fmt.Sprintf("auto_apply %s, cap %d or %d%%", s.Auto(), s.CapCount, s.CapPercent)
	if s.TokenLifetime != t.Settings.TokenLifetime {
		message += ", token_lifetime " + LifetimeText(s.TokenLifetime)
	}
	t.Settings = s
	t.addEvent(Event{Kind: "settings", By: c.By, Request: c.Request, From: c.From, Message: message})
	return nil
}

// NoteLeft is the kind of a takeover's notes about files that it found and left alone.
const NoteLeft = "left"

// maxNote bounds the text of a note, in bytes.
const maxNote = 1024

func (t *transition) note(c *Note) *Refusal {
	if c.Kind == "" || len(c.Kind)+len(c.Message)+len(c.Address)+len(c.By)+len(c.Request)+len(c.From) > maxNote {
		return refuse(Invalid, "a note of kind %.20q with %d bytes", c.Kind, len(c.Message))
	}
	t.addEvent(Event{
		Kind: c.Kind, Address: c.Address, By: c.By, Request: c.Request, From: c.From, Message: c.Message,
		Tenant: c.Tenant,
	})
	return nil
}
