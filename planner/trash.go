package planner

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/spec"
)

// PurgeRequest asks to delete trash entries now, before their retention ends.
type PurgeRequest struct {
	Trash     []string // the IDs of the entries
	Confirmed string   // the name that was typed; see state.EmptyTrash
	By        string
	Request   string
	Origin    string
}

// PurgeResult is the outcome of a PurgeRequest.
type PurgeResult struct {
	Deleted []string
	Kept    map[string]string // the reason by ID: another disk is based on it, or it is unreachable
	// Forgotten lists the entries that ended without a deletion, because their host or pool is gone.
	Forgotten []string
}

// TrashItem is a trash entry, described for the user.
type TrashItem struct {
	*state.Trash
	What  string // a description, such as "deleted volume"
	Back  string // the command that restores it, or ""
	Why   string // why Back is empty, or what must happen before it
	Bytes int64  // the size of its files, or their capacity if that is unknown
}

// InTrash lists the trash by address, the newest first, with the command that restores each entry.
func InTrash(st state.State, now time.Time) []TrashItem {
	w := restoreAdvisor{
		st: st, now: now, alive: map[string]spec.Address{}, last: map[spec.Address]*state.Trash{},
		root: map[string]*state.Trash{}, held: st.HeldSnapshots(),
	}
	for _, in := range st.Instances.All() {
		w.alive[in.UUID] = in.Address
	}
	for _, v := range st.Volumes.All() {
		w.alive[v.UUID] = v.Address
	}
	for _, t := range st.Trash.All() {
		if last := w.last[t.Instance]; t.ID == t.UUID && (last == nil || input.TrashedLater(t, last)) {
			w.last[t.Instance] = t
		}
		if last := w.root[t.UUID]; t.Revertible() && (!t.Over(now) || st.AwaitsHost(t)) &&
			(last == nil || input.TrashedLater(t, last)) {
			w.root[t.UUID] = t
		}
	}
	all := make([]TrashItem, 0, st.Trash.Len())
	for _, t := range st.Trash.All() {
		x := TrashItem{Trash: t, What: describeTrash(t)}
		for _, d := range t.Disks {
			x.Bytes += d.Bytes
		}
		x.Back, x.Why = w.commandFor(t)
		all = append(all, x)
	}
	slices.SortFunc(all, func(a, b TrashItem) int {
		return cmp.Or(strings.Compare(string(a.Instance), string(b.Instance)), input.NewestFirst(a.Trash, b.Trash))
	})
	return all
}

func describeTrash(t *state.Trash) string {
	switch {
	case t.Newer:
		return t.DiskName() + " with its last writes"
	case t.Empty:
		return "empty disk, replaced by a restore"
	case t.PoolLost:
		return t.DiskName() + " in a lost pool, kept until purged"
	case t.IsHeldLeftover():
		return "files of a replica, or former disks"
	case t.IsHeld() && t.IsReplica():
		return "replica that differed from its disk"
	case t.IsHeld():
		return "copy of an unreadable disk"
	case t.IsReplica():
		return "files of a replica"
	case t.Volume != nil:
		return "deleted volume"
	case t.Spent:
		return "former file of a snapshot"
	case t.Instance.Kind() == "snapshot":
		return "discarded snapshot"
	case t.ID == t.UUID:
		return "terminated instance"
	case t.Replaced() && t.Was.Image == "":
		return "root disk, replaced"
	case t.Replaced():
		return "root disk from " + t.Was.Image.Short() + ", replaced"
	case t.Revertible():
		return t.DiskName() + ", replaced"
	}
	roles := make([]string, len(t.Disks))
	for i, d := range t.Disks {
		roles[i] = d.Role
	}
	return "old " + strings.Join(roles, ", ")
}

// describeFiles lists the paths of an entry's files.
func describeFiles(t *state.Trash) string {
	paths := make([]string, len(t.Disks))
	for i, d := range t.Disks {
		paths[i] = d.Path
	}
	return cmp.Or(strings.Join(paths, ", "), "its file")
}

// restoreAdvisor works out how a trash entry can be restored.
type restoreAdvisor struct {
	st    state.State
	now   time.Time
	alive map[string]spec.Address       // the existing instances and volumes, by UUID
	last  map[spec.Address]*state.Trash // the last life at each address
	root  map[string]*state.Trash       // the last disk that was replaced, by UUID
	held  map[string][]state.HeldSnapshot
}

// commandFor returns the command that restores an entry, or the reason why there is none, or both if the command
// has a condition.
func (w *restoreAdvisor) commandFor(t *state.Trash) (command, reason string) {
	_, exists := w.st.Instances.Get(string(t.Instance))
	_, volume := w.st.Volumes.Get(string(t.Instance))
	_, shelved := w.st.Shelved.Get(string(t.Instance))
	switch {
	case t.Over(w.now) && !w.st.AwaitsHost(t):
		for _, d := range t.Disks {
			if held := w.held[d.Path]; len(held) > 0 {
				return "", fmt.Sprintf("it is deleted after %s, which it holds", held[0].Address)
			}
		}
		if t.Seal != "" {
			return "", "it is deleted once no other disk needs it"
		}
		return "", "it is being deleted"
	case t.Empty:
		return "", "it never held data"
	case t.Doubted:
		return "", "`novaplan takeover` first"
	case t.Newer:
		return RestoreBeside(w.st, t), ""
	case t.Revertible():
		return w.commandForReplaced(t)
	case w.alive[t.RestoredOver] != "":
		return "novaplan revert -disk " + t.Name() + " " + advise.Quote(w.alive[t.RestoredOver]), ""
	case t.Seal != "":
		return "", "only by hand, from a copy of " + describeFiles(t) + ", which other disks may need"
	case t.IsReplica():
		return "", "only by hand, from " + describeFiles(t) + ", which may be half merged"
	case t.ID != t.UUID || t.Was == nil && t.Volume == nil:
		return "", "only by hand, from " + describeFiles(t)
	case exists || volume || shelved || w.last[t.Instance] != t:
		return "", fmt.Sprintf("there was another %s since", t.Instance)
	case t.Object == nil && w.st.OwnedByAPI(t.Instance.Tenant()):
		return "", "from a folder, after " + advise.Command("export %s", t.Instance.Tenant())
	}
	if d := w.st.Desired; t.Object == nil && d != nil && d.Index.Instances[t.Instance] == nil &&
		d.Index.Volumes[t.Instance] == nil {
		reason = "once its block is back in the files"
	}
	return "novaplan undelete " + advise.Quote(t.Instance), reason
}

func (w *restoreAdvisor) commandForReplaced(t *state.Trash) (command, reason string) {
	address, lives := w.alive[t.UUID]
	switch {
	case !lives:
		return "", "when its instance is there again"
	case w.st.IsProtected(address):
		return RestoreBeside(w.st, t), ""
	case w.root[t.UUID].Operation != t.Operation:
		return fmt.Sprintf("novaplan revert -disk %s %s", t.Name(), advise.Quote(address)), ""
	}
	return "novaplan revert " + advise.Quote(address), ""
}

// RestoreBeside returns the command that copies the replaced disks of an entry into a new guest.
func RestoreBeside(st state.State, t *state.Trash) string {
	of := t.Instance
	if in := st.GuestOf(t); in != nil {
		of = in.Address
	}
	for n, suffix := 2, ""; ; n, suffix = n+1, strconv.Itoa(n) {
		a := spec.NewAddress("instance", of.Label()+"_held"+suffix).In(of.Tenant())
		if !st.Exists(a) && (st.Desired == nil || st.Desired.Index.Instances[a] == nil) {
			return "novaplan restore " + advise.Quote(a) + " -trash " + t.Name()
		}
	}
}
