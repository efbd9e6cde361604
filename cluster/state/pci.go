package state

import "github.com/novaplan/novaplan/spec"

// NotePCI sets Instance.PCI. It adds no event.
type NotePCI struct {
	Instance  spec.Address      `json:"instance"`
	UUID      string            `json:"uuid"`
	Addresses map[string]string `json:"addresses"`
	// IfUnknown is set for an observation, which may be older than what an operation has noted.
	IfUnknown bool `json:"if_unknown,omitempty"`
}

func (t *transition) notePCI(c *NotePCI) *Refusal {
	if refused := t.requireLevel(levelRealSize); refused != nil {
		return refused
	}
	if old, ok := t.Instances.Get(string(c.Instance)); ok && old.UUID == c.UUID && (old.PCI == nil || !c.IfUnknown) {
		in := *old
		in.PCI = c.Addresses
		t.setInstance(&in)
	}
	return nil
}
