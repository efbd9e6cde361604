package plan

import "github.com/novaplan/novaplan/cluster/state"

// ReasonFoundAutostart is drift: libvirt would start a guest that novaplan built whenever its host boots.
const ReasonFoundAutostart = "found-autostart"

// ReasonAutostart is the reason for giving a guest the autostart that its block asks for, or for taking that back.
const ReasonAutostart = "autostart"

// ReasonKeypair is the reason for delivering a key to a running guest.
const ReasonKeypair = "keypair"

// CodeAutostart refuses autostart for a guest that could be started on another host unasked.
const CodeAutostart = "autostart"

// CodeHandEdit warns of a guest's definition that was edited by hand, and says how to keep the edits.
const CodeHandEdit = "hand-edit"

// DetailDropsEdits begins the detail of a change that loses edits made by hand as a side effect.
const DetailDropsEdits = "drops what was edited by hand: "

// DropsEdits reports whether the change loses edits made by hand as a side effect.
func (ch *Change) DropsEdits() bool { return ch.LosesEdits }

// UndoesEdits reports whether an operation is to drop what was edited by hand in its guest's definition.
func UndoesEdits(op *state.Operation) bool {
	return op.Action == state.Redefine && op.Reason.Code == ReasonFoundChanged
}

// KeepsDefinition reports whether a Redefine has nothing to do but to switch libvirt's autostart.
func KeepsDefinition(op *state.Operation) bool {
	return (op.Reason.Code == ReasonFoundAutostart || op.Reason.Code == ReasonAutostart) &&
		op.Build == nil && op.Setup == nil
}
