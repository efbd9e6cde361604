package planner

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
)

// HandEdit is one difference between a domain and what novaplan last defined.
type HandEdit = observed.HandEdit

// The codes about definitions that were edited by hand. Package [plan] describes each.
const (
	ReasonFoundAutostart = plan.ReasonFoundAutostart
	ReasonAutostart      = plan.ReasonAutostart
	ReasonKeypair        = plan.ReasonKeypair
	CodeAutostart        = plan.CodeAutostart
	CodeHandEdit         = plan.CodeHandEdit
	DetailDropsEdits     = plan.DetailDropsEdits
)

// UndoesEdits reports whether an operation is to drop what was edited by hand in its guest's definition.
func UndoesEdits(op *state.Operation) bool { return plan.UndoesEdits(op) }

// OnlyEndsAutostart reports whether a redefinition has nothing to do but to switch off libvirt's autostart.
func OnlyEndsAutostart(op *state.Operation) bool {
	return op.Reason.Code == ReasonFoundAutostart && plan.KeepsDefinition(op)
}

// KeepsDefinition reports whether a redefinition has nothing to do but to switch libvirt's autostart.
func KeepsDefinition(op *state.Operation) bool { return plan.KeepsDefinition(op) }
