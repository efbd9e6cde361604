package state

import (
	"slices"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// Roll is rolling maintenance in progress: hosts are emptied, serviced and put back to work, wave after wave. A command
// drives it; the record keeps its place, and keeps everybody else off the hosts of the current wave.
type Roll struct {
	Version uint64         `json:"version"` // the index of the entry that wrote it
	By      string         `json:"by"`
	Began   time.Time      `json:"began"`
	Hosts   []RollHost     `json:"hosts"`           // in order of wave
	Named   []spec.Address `json:"named,omitempty"` // the hosts and zones that it was begun for; none for all
	// Stops are the UUIDs of the guests that can't move, and are stopped while their host is serviced.
	Stops []string `json:"stops,omitempty"`

	MakeRoom     bool `json:"make_room,omitempty"`     // other guests may move aside
	AllowForeign bool `json:"allow_foreign,omitempty"` // a host counts as empty although foreign guests run on it
	NoReboot     bool `json:"no_reboot,omitempty"`
	NoRebalance  bool `json:"no_rebalance,omitempty"`
	NoCompare    bool `json:"no_compare,omitempty"` // no move compares a replica first
}

// RollHost is the progress of one host.
type RollHost struct {
	Host  HostRef   `json:"host"`
	Wave  int       `json:"wave"` // from 1
	Stage RollStage `json:"stage"`
	// Had lists the resources that the host offered before it was serviced, and must offer again: "bridge br0".
	Had []string `json:"had,omitempty"`
}

// RollStage is how far a host has come in a roll.
type RollStage string

// The stages, in order.
const (
	RollWaiting  RollStage = "waiting"
	RollDraining RollStage = "draining"
	RollEmpty    RollStage = "empty" // the operator may service it
	RollBack     RollStage = "back"  // it is serviced and healthy; its stopped guests are to be started
	RollDone     RollStage = "done"
	RollSkipped  RollStage = "skipped" // it was fenced, or left the spec, before it was done
)

// IsOutOfService reports whether a host at this stage is the roll's alone.
func (s RollStage) IsOutOfService() bool { return s == RollDraining || s == RollEmpty || s == RollBack }

// StageOf returns the stage of a host, or "" if the roll doesn't have it. Both may be nil.
func (r *Roll) StageOf(h *spec.Host) RollStage {
	if r == nil || h == nil {
		return ""
	}
	at := slices.IndexFunc(r.Hosts, func(own RollHost) bool { return own.Host.URI == h.URI })
	if at < 0 {
		at = slices.IndexFunc(r.Hosts, func(own RollHost) bool { return own.Host.Name == h.Name })
	}
	if at < 0 {
		return ""
	}
	return r.Hosts[at].Stage
}

// IsFinished reports whether all waves are done.
func (r *Roll) IsFinished() bool {
	return !slices.ContainsFunc(r.Hosts, func(h RollHost) bool { return h.Stage != RollDone && h.Stage != RollSkipped })
}

// RollTakenOver is the refusal of a command that knows an older version of the roll.
const RollTakenOver = "another command has begun, continued or ended a roll meanwhile"

// SetRoll begins, advances or ends the roll.
type SetRoll struct {
	Roll    *Roll  `json:"roll,omitempty"` // nil ends it
	Version uint64 `json:"version"`        // of the roll that the proposer read; 0 for none
	Message string `json:"message"`        // for the history
	By      string `json:"by,omitempty"`
}

func (t *transition) setRoll(c *SetRoll) *Refusal {
	if refused := t.requireLevel(levelMaintenance); refused != nil {
		return refused
	}
	was := t.Roll
	if was == nil {
		was = &Roll{Began: t.Time, By: c.By}
	}
	if was.Version != c.Version {
		return refuse(Stale, RollTakenOver)
	}
	t.Roll = nil
	if c.Roll != nil {
		next := *c.Roll
		next.Version, next.Began, next.By = t.Index, was.Began, was.By
		t.Roll = &next
		for i := range t.Whole().Hosts {
			if h := &t.Whole().Hosts[i]; next.StageOf(h) == RollDraining {
				t.withdrawCreatesOn(h.Address)
			}
		}
	}
	for i := range t.Whole().Hosts {
		if h := &t.Whole().Hosts[i]; was.StageOf(h) == RollEmpty && t.Roll.StageOf(h) != RollEmpty {
			t.forgetBoot(h.Address)
		}
	}
	t.addEvent(Event{Kind: "roll", By: c.By, Message: c.Message})
	return nil
}
