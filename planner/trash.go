package planner

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Emptying is somebody's word that things in the trash are deleted now and not when their retention is over.
type Emptying struct {
	Trash     []string // ids
	Confirmed string   // the name that was typed; see state.EmptyTrash
	By        string
	Request   string
	Origin    string
}

// Emptied is what became of it.
type Emptied struct {
	Deleted []string
	Kept    map[string]string // why, by id: something stands on it, or it can't be reached now
}

// Waste is something in the trash, as people want to know it.
type Waste struct {
	*state.Trash
	What  string // that it was
	Back  string // the command that brings it back, "" for none
	Why   string // there is none
	Bytes int64  // that its files take; what they could grow to when nobody can say
}

// InTrash lists what is in the trash, by address and then the newest first, with the way back of each.
func InTrash(st state.State, now time.Time) []Waste {
	w := waysBack{
		st: st, now: now, alive: map[string]spec.Address{}, last: map[spec.Address]*state.Trash{},
		root: map[string]*state.Trash{},
	}
	for _, in := range st.Instances.All() {
		w.alive[in.UUID] = in.Address
	}
	for _, t := range st.Trash.All() {
		if last := w.last[t.Instance]; t.ID == t.UUID && (last == nil || newer(t, last)) {
			w.last[t.Instance] = t
		}
		if last := w.root[t.UUID]; t.Replaced() && !t.Over(now) && (last == nil || newer(t, last)) {
			w.root[t.UUID] = t
		}
	}
	all := make([]Waste, 0, st.Trash.Len())
	for _, t := range st.Trash.All() {
		x := Waste{Trash: t, What: whatWas(t)}
		for _, d := range t.Disks {
			x.Bytes += d.Bytes
		}
		x.Back, x.Why = w.of(t)
		all = append(all, x)
	}
	slices.SortFunc(all, func(a, b Waste) int {
		return cmp.Or(strings.Compare(string(a.Instance), string(b.Instance)), newestFirst(a.Trash, b.Trash))
	})
	return all
}

func whatWas(t *state.Trash) string {
	switch {
	case t.Volume != nil:
		return "deleted volume"
	case t.Instance.Kind() == "snapshot":
		return "discarded snapshot"
	case t.ID == t.UUID:
		return "terminated instance"
	case t.Replaced():
		return "root disk from " + t.Was.Image.Short() + ", replaced"
	}
	roles := make([]string, len(t.Disks))
	for i, d := range t.Disks {
		roles[i] = d.Role
	}
	return "old " + strings.Join(roles, ", ")
}

// waysBack knows what is needed to say how something comes back.
type waysBack struct {
	st    state.State
	now   time.Time
	alive map[string]spec.Address       // by UUID
	last  map[spec.Address]*state.Trash // lives that ended
	root  map[string]*state.Trash       // the last root disk that was replaced, by UUID
}

func (w *waysBack) of(t *state.Trash) (command, why string) {
	_, there := w.st.Instances.Get(string(t.Instance))
	_, volume := w.st.Volumes.Get(string(t.Instance))
	_, shelved := w.st.Shelved.Get(string(t.Instance))
	switch {
	case t.Over(w.now):
		return "", "it is being deleted"
	case t.Doubted:
		return "", "`novaplan takeover` first"
	case t.Replaced():
		return w.ofRoot(t)
	case t.ID != t.UUID || t.Was == nil && t.Volume == nil:
		return "", "only by hand, from its file"
	case there || volume || shelved || w.last[t.Instance] != t:
		return "", fmt.Sprintf("there was another %s since", t.Instance)
	}
	return fmt.Sprintf("novaplan undelete '%s'", t.Instance), ""
}

func (w *waysBack) ofRoot(t *state.Trash) (command, why string) {
	address, lives := w.alive[t.UUID]
	switch {
	case !lives:
		return "", "when its instance is there again"
	case w.root[t.UUID] != t:
		return fmt.Sprintf("novaplan revert -disk %s '%s'", t.Name(), address), ""
	}
	return fmt.Sprintf("novaplan revert '%s'", address), ""
}
