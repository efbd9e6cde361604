package state

import "github.com/novaplan/novaplan/spec"

// StrayReason is the Why of an instance that is frozen as a stray; see Instance.Stray.
const StrayReason = "autostart has started it while its share may have been missing, " +
	"so it may have written to old files under the mount point"

// MayStray reports whether libvirt may have started a guest by itself, and the record could freeze it as a stray.
func (st State) MayStray(in *Instance) bool {
	return st.Level >= levelDefaults && in.Phase == Active && in.HasAutostart()
}

// NoteCheckedBoot records that a host has its shares in one of its boots, and that its strays are frozen.
type NoteCheckedBoot struct {
	Host spec.Address `json:"host"`
	Boot string       `json:"boot"`
}

func (t *transition) noteCheckedBoot(c *NoteCheckedBoot) *Refusal {
	if refused := t.requireLevel(levelDefaults); refused != nil {
		return refused
	}
	if _, ok := t.Hosts.Get(string(c.Host)); !ok {
		return refuse(Unknown, "%s is not in the record", c.Host)
	}
	h := t.hostCopy(c.Host)
	h.CheckedBoot = c.Boot
	t.Hosts = t.Hosts.With(string(c.Host), h)
	return nil
}
