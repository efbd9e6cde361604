package state

import (
	"fmt"
	"maps"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// AutoApply says what of a watched folder is carried out unasked.
type AutoApply string

// What is carried out unasked.
const (
	ApplyAll  AutoApply = "all"
	ApplySafe AutoApply = "safe" // nothing is destroyed, rebuilt or restarted
	ApplyNone AutoApply = "none"
)

// DriftPolicy says what becomes of a difference that nobody asked for.
type DriftPolicy string

// What becomes of drift.
const (
	DriftMend   DriftPolicy = "mend"
	DriftReport DriftPolicy = "report"
	DriftIgnore DriftPolicy = "ignore"
)

// Settings are how the controllers behave: not what the fleet should be, which the spec says.
type Settings struct {
	AutoApply AutoApply `json:"auto_apply,omitempty"` // "" is safe
	// CapCount and CapPercent bound how much one unasked apply may change: the larger of both. When both are 0, the
	// defaults hold. See planner.Cap.
	CapCount   int `json:"cap_count,omitempty"`
	CapPercent int `json:"cap_percent,omitempty"`
	// by kind of difference; what is absent has its kind's default
	Drift map[string]DriftPolicy `json:"drift,omitempty"`
	// TokenLifetime is how long a new token lasts unless its maker says otherwise; 0: for ever. From LevelContent on.
	TokenLifetime time.Duration `json:"token_lifetime,omitempty"`
}

// Defaults of the settings.
const (
	DefaultCapCount   = 1
	DefaultCapPercent = 5
)

// Auto returns what is carried out unasked.
func (s Settings) Auto() AutoApply {
	if s.AutoApply == "" {
		return ApplySafe
	}
	return s.AutoApply
}

// Cap returns how much one unasked apply may change, with the defaults when nobody set it.
func (s Settings) Cap() (count, percent int) {
	if s.CapCount == 0 && s.CapPercent == 0 {
		return DefaultCapCount, DefaultCapPercent
	}
	return s.CapCount, s.CapPercent
}

// Same reports whether both mean the same: what is not set has its default.
func (s Settings) Same(o Settings) bool {
	count, percent := s.Cap()
	otherCount, otherPercent := o.Cap()
	return s.Auto() == o.Auto() && count == otherCount && percent == otherPercent && maps.Equal(s.Drift, o.Drift) &&
		s.TokenLifetime == o.TokenLifetime
}

// Level is the level that a record must have to take these settings in.
func (s Settings) Level() uint32 {
	if s.TokenLifetime != 0 {
		return LevelContent
	}
	return LevelServed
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
	// Was is what the proposer saw: when others are in force, nothing is set. nil: whatever is in force is replaced.
	Was     *Settings `json:"was,omitempty"`
	By      string    `json:"by,omitempty"`
	Request string    `json:"request,omitempty"`
	From    string    `json:"from,omitempty"`
}

// Note adds a line to the history about what changes nothing else in the record: a login that failed, a console that
// was opened.
type Note struct {
	Kind    string       `json:"kind"`
	Message string       `json:"message"`
	Address spec.Address `json:"address,omitempty"`
	By      string       `json:"by,omitempty"`
	Request string       `json:"request,omitempty"`
	From    string       `json:"from,omitempty"`
}

func (t *transition) setSettings(c *SetSettings) *Refusal {
	if refused := t.needs(c.Settings.Level()); refused != nil {
		return refused
	}
	// an answer that was lost is asked for again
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
	t.event(Event{Kind: "settings", By: c.By, Request: c.Request, From: c.From, Message: message})
	return nil
}

// NoteLeft is the kind of the notes that a takeover writes of files which it found and left alone.
const NoteLeft = "left"

// maxNote bounds the text of a note, in bytes.
const maxNote = 1024

func (t *transition) note(c *Note) *Refusal {
	if refused := t.served(); refused != nil {
		return refused
	}
	if c.Kind == "" || len(c.Kind)+len(c.Message)+len(c.Address)+len(c.By)+len(c.Request)+len(c.From) > maxNote {
		return refuse(Invalid, "a note of kind %.20q with %d bytes", c.Kind, len(c.Message))
	}
	t.event(Event{Kind: c.Kind, Address: c.Address, By: c.By, Request: c.Request, From: c.From, Message: c.Message})
	return nil
}
