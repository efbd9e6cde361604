package render

import (
	"cmp"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
)

// sign is the presentation of an action: a symbol of up to three characters, with ! if the guest is interrupted, a
// word, and a sort rank.
type sign struct {
	text string
	word string
	rank int
}

// The order of changes in a plan: losses come first, creations and outputs last.
const (
	rankSettings = iota
	rankTerminate
	rankInterrupt
	rankMove
	rankChange
	rankCreate
	rankOutput
)

var signs = map[string]sign{
	"create":       {"+", "", rankCreate},
	"terminate":    {"-", "", rankTerminate},
	"live-migrate": {"->", "live", rankMove},
	"cold-migrate": {"!>", "cold", rankInterrupt},
	"evacuate":     {"!!>", "evacuate", rankInterrupt},

	"rebuild-elsewhere": {"-/+", "rebuild", rankTerminate},

	"restart":  {"!~", "restart", rankInterrupt},
	"reboot":   {"!~", "reboot", rankInterrupt},
	"rescue":   {"!~", "rescue", rankInterrupt},
	"unrescue": {"!~", "unrescue", rankInterrupt},
	"revert":   {"!~", "revert its resize", rankInterrupt},
	"confirm":  {"~", "confirm its resize", rankChange},
	"start":    {"~", "start", rankChange},
	"stop":     {"~", "stop", rankInterrupt},
	"pause":    {"~", "pause", rankInterrupt},
	"resume":   {"~", "resume", rankChange},
	"suspend":  {"~", "suspend", rankInterrupt},
	"shelve":   {"~", "shelve", rankInterrupt},
	"update":   {"~", "", rankChange},
	"restore":  {"~", "restore from its disks", rankChange},
	"forget":   {".", "forget", rankTerminate},
	"adopt":    {"<=", "adopt", rankCreate},
	"rebuild":  {"-/+", "rebuild", rankTerminate},

	"revert-rebuild": {"-/+", "", rankTerminate}, // signOf has its words

	"rename":   {"~", "rename", rankChange},
	"continue": {"~", "continue", rankChange},
	"claim":    {"+", "", rankCreate},
	"upload":   {"+", "", rankCreate},
	"unclaim":  {".", "release", rankTerminate},
	"snapshot": {"+", "", rankChange},
	"backup":   {"+", "backup due", rankChange},
	"precache": {"+", "keep ready", rankCreate},
	"discard":  {"-", "", rankTerminate},

	"check-ready":    {"~", "check whether it is ready", rankChange},
	"restore-backup": {"-/+", "restore", rankTerminate},
	"verify-backup":  {"~", "verify", rankChange},
	"hold-backup":    {"~", "hold", rankChange},
	"release-backup": {"~", "release", rankChange},
	"scan-backups":   {"~", "look for backups", rankChange},

	"place-replica": {"+", "replica", rankCreate},
	"drop-replica":  {"-", "give up its replica", rankChange},

	"create-volume": {"+", "volume", rankCreate},
	"delete-volume": {"-", "delete volume", rankTerminate},
	"grow-volume":   {"~", "grow", rankChange},
	"move-disks":    {"~", "move disks", rankChange},
	"move-snapshot": {"~", "move", rankChange},
	"replicate":     {"~", "replicate", rankChange},
	"attach":        {"~", "attach", rankChange},
	"detach":        {"~", "detach", rankChange},
}

func signOf(c *wire.Change) sign {
	s, ok := signs[c.Action]
	if !ok {
		s = sign{"~", c.Action, rankChange}
	}
	if c.Action == "restore-backup" || isResize(c) {
		s.word = cmp.Or(c.Verb, s.word)
	}
	if c.KnownFacts().Fills {
		s.text, s.rank = "+", rankCreate
	}
	if isScheduledSnapshot(c) {
		s = sign{s.text, "snapshot due", s.rank}
	}
	if isAboutMigration(c) {
		s.word = c.Action + " its migration"
	}
	if c.Action == "revert-rebuild" {
		s.word = "revert its " + c.KnownFacts().Reverts
	}
	switch c.Reason.Code {
	case "returned":
		s.word = "undelete"
	case "block-added":
		s.text = "+"
	case "block-removed":
		s.text = "-"
	}
	if kind := kindOf(c.Address); kind == "output" {
		s.rank = rankOutput
	} else if s.rank == rankChange && (kind == "host" || c.IsBlockEdit() && kind != "instance") {
		s.rank = rankSettings
	}
	return s
}

// OperationName returns the name under which users know an operation, such as "live migrate" or "restore".
func OperationName(o *wire.Operation) string {
	if o.Name == "" { // The server is older.
		return (&state.Operation{Action: state.Action(o.Action), Kind: state.Kind(o.Kind)}).Variant().Name
	}
	return o.Name
}

// isResize reports whether a change restarts its guest with another size.
func isResize(c *wire.Change) bool {
	return c.Action == "restart" && strings.HasSuffix(c.Verb, "resize")
}

// isScheduledSnapshot reports whether a change is due under a backup block that has no pool or folder.
func isScheduledSnapshot(c *wire.Change) bool {
	return c.Action == "backup" && c.KnownFacts().Snapshot
}

// isAboutMigration reports whether a change confirms or reverts a migration rather than a resize.
func isAboutMigration(c *wire.Change) bool {
	return c.Action == "revert" && c.To != "" || c.Action == "confirm" && c.KnownFacts().Migration
}

func (p Palette) sign(s sign) string {
	padded := (s.text + "   ")[:3]
	switch s.rank {
	case rankTerminate:
		return p.Bad(padded)
	case rankInterrupt:
		return p.Warn(padded)
	case rankCreate:
		return p.Good(padded)
	}
	return p.Move(padded)
}
