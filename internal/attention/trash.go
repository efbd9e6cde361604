package attention

import (
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
)

// addHeldCopies lists the entries of the trash that take room until somebody purges them.
func (f *finder) addHeldCopies() {
	for _, trash := range f.State.Trash.All() {
		switch {
		case trash.Purged != nil:
		case trash.PoolLost:
			f.addLostOriginal(trash)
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
