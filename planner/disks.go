package planner

import "github.com/novaplan/novaplan/cluster/state"

// lostDisks counts the disks that a change replaces or puts into the trash, where nobody who looks at the guest finds
// them any more.
func (c *computation) lostDisks(ch *Change) int {
	switch ch.Action {
	case ActDeleteVolume, ActRebuild, ActTakeBack:
		return 1
	case ActTerminate, ActAnew:
		in, _ := c.st.Instances.Get(string(ch.Address))
		if s, shelved := c.st.Shelved.Get(string(ch.Address)); shelved {
			return max(len(s.Images), 1)
		}
		return max(dataDisks(in), 1)
	}
	return 0
}

// dataDisks counts the disks of an instance that hold what its guest wrote.
func dataDisks(in *state.Instance) (n int) {
	if in == nil {
		return 0
	}
	for _, d := range in.OwnDisks() {
		if d.Role != "config" && d.Role != "swap" && d.Role != state.DiskRescue {
			n++
		}
	}
	return n
}
