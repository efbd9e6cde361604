package attention

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// addHeldCopies lists the entries of the trash that take room until somebody purges them.
func (f *finder) addHeldCopies() {
	for _, trash := range f.State.Trash.All() {
		switch {
		case trash.Purged != nil:
		case trash.Newer:
			f.addNewerDisks(trash)
		case trash.PoolLost:
			f.addLostOriginal(trash)
		case trash.IsHeldLeftover():
			f.add(keyOf(CopyHeld, trash.Instance, trash.ID),
				"the trash holds files on "+trash.Host.Short()+" that were its replica, or its disks before a failover; "+
					"only the lost record knew which",
				"save what you need from the files that `novaplan trash list` names, and then run "+
					advise.Command("trash delete %s", trash.Name()))
		case trash.IsHeld() && trash.IsReplica():
			f.add(keyOf(CopyHeld, trash.Instance, trash.ID),
				"its replica differed from its disk, and was copied anew; the trash keeps "+trash.Disks[0].Path+" on "+
					trash.Host.Short()+", because the guest's own disk may be the bad one",
				"check the storage of both hosts and the guest's data, and then run "+
					advise.Command("trash delete %s", trash.Name()))
		case trash.IsHeld():
			f.add(keyOf(CopyHeld, trash.Instance, trash.ID),
				"its disk could no longer be read during a move, so the trash keeps the copy "+trash.Disks[0].Path+
					", which may be incomplete",
				"once the original is back or no longer needed, run "+advise.Command("trash delete %s", trash.ID))
		}
	}
}

// addLostOriginal lists a disk that a restore or rebuild has left in a pool that couldn't be read.
func (f *finder) addLostOriginal(trash *state.Trash) {
	remedy := "if its data is lost for good or not needed, run " + advise.Command("trash delete %s", trash.ID)
	if in, ok := f.State.Instances.Get(string(trash.Instance)); ok && in.UUID == trash.UUID && trash.Revertible() {
		remedy = "if the pool comes back, " + advise.Command("revert %s -disk %s", in.Address, trash.Name()) +
			" returns to that disk; " + remedy
	}
	f.add(keyOf(CopyHeld, trash.Instance, trash.ID), "its pool was lost, and the trash keeps its original disk "+
		trash.Disks[0].Path+", which may have data that the new one lacks", remedy)
}

// addNewerDisks lists the disks that a guest has left on a dead host. Those of one operation share an item.
func (f *finder) addNewerDisks(trash *state.Trash) {
	st, subject, host := f.State, trash.Instance, trash.Host.Short()
	h, isKnown := st.Hosts.Get(string(trash.Host))
	if isKnown && h.Name != "" {
		host = h.Name
	}
	remedy := "`" + planner.RestoreBeside(st, trash) + "` copies them into a second guest, "
	if in := st.GuestOf(trash); in != nil {
		subject = in.Address
		if !st.IsProtected(subject) {
			remedy += advise.Command("revert %s -disk %s", subject, trash.Name()) + " goes back to them, "
		}
	}
	purge := advise.Command("trash delete %s", trash.Name())
	switch mode := st.HostMode(trash.Host); {
	case trash.Pool.Shared:
	case st.IsRetired(trash.Host) || isKnown && h.Gone:
		remedy = ""
	case mode == "" || mode == spec.ModeFenced:
		remedy = "once " + host + " is back, " + remedy
	}
	if remedy == "" {
		remedy = host + " is off for good, so run " + purge
	} else {
		remedy += "and " + purge + " gives them up"
	}
	f.add(keyOf(CopyHeld, subject, trash.Name()),
		"the trash holds the disks that it had when "+host+" died, whose last writes may exist nowhere else", remedy)
}
