package state

import (
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// Deletion records that a call is about to delete a file whose name another disk may get, as those of adopted guests
// do. A call without an answer may take effect at any time, so no disk is given that name on that host again.
type Deletion struct {
	Host spec.Address `json:"host"`
	Path string       `json:"path"`
	// Answered frees the name. Only the sender of the first and only such call may say so.
	Answered bool `json:"answered,omitempty"`
}

// MayBeDeleted reports whether the deletion of a file may still arrive at a host.
func (st State) MayBeDeleted(host spec.Address, file string) bool {
	h, ok := st.Hosts.Get(string(host))
	return ok && slices.Contains(h.Deleting, file)
}

func (t *transition) noteDeletion(c *Deletion) *Refusal {
	if refused := t.requireLevel(levelIdentity); refused != nil {
		return refused
	}
	address := t.currentAddress(c.Host)
	if _, ok := t.Hosts.Get(string(address)); !ok {
		return refuse(Unknown, "%s is not in the record", c.Host)
	}
	h := t.hostCopy(address)
	h.Deleting = slices.DeleteFunc(slices.Clone(h.Deleting), func(file string) bool { return file == c.Path })
	if !c.Answered {
		h.Deleting = append(h.Deleting, c.Path)
	} else if len(h.Deleting) == 0 {
		h.Deleting = nil
	}
	t.Hosts = t.Hosts.With(string(address), h)
	return nil
}
