package hypervisor

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// ErrEditsRefused is an ErrRefused of DefineDomain, after which the domain is defined as before.
var ErrEditsRefused = fmt.Errorf("%w: what was edited by hand doesn't fit the new definition", ErrRefused)

// HandEdit is one difference between a domain that novaplan built and what DefineDomain last made of it.
type HandEdit struct {
	Path string `json:"path"` // of an element or an attribute, in the notation of xml_patch
	// Found is the value or the XML that is there, and Wanted what novaplan had defined. "" stands for none.
	Found  string `json:"found,omitempty"`
	Wanted string `json:"wanted,omitempty"`
	// Patch has the same effect on a new definition. It is zero if no patch may do that.
	Patch spec.XMLEdit `json:"patch,omitzero"`
	// Live is set if only the running guest has the edit, and Undone if a definition with DropEdits has come since.
	Live   bool `json:"live,omitempty"`
	Undone bool `json:"undone,omitempty"`
	// Tied is set if the edit may name something of its host.
	Tied bool `json:"tied,omitempty"`
}

// IsKept reports whether DefineDomain gives the edit to a domain's next definition.
func (e HandEdit) IsKept() bool { return !e.Live && e.Patch != spec.XMLEdit{} }

// Covers reports whether the definition's own patch makes an edit.
func (def *Definition) Covers(e HandEdit) bool { return slices.Contains(def.Patch, XMLEdit(e.Patch)) }

// EditsToKeep returns the edits that DefineDomain makes on top of def, given those that the host's domain has.
func (def *Definition) EditsToKeep(own []HandEdit) []HandEdit {
	if def.DropEdits || def.Stamp.Adopted {
		return nil
	}
	if len(def.Edits) > 0 {
		own = def.Edits
	}
	return slices.DeleteFunc(slices.Clone(own), func(e HandEdit) bool { return !e.IsKept() || def.Covers(e) })
}
