package state

// LeftVolumes returns the volumes that an evacuation or a rebuild elsewhere leaves on a guest's dead host: the local
// ones that its block no longer attaches. That host can't detach them.
func (st State) LeftVolumes(in *Instance, kind Kind) (left []Disk) {
	want := st.Desired.Index.Instances[in.Address]
	if st.Level < levelDefaults || kind != Evacuate && kind != RebuildElsewhere || want == nil || want.Ignores("attach") {
		return nil
	}
	for _, d := range in.AttachedVolumes() {
		if in.Travels(d) && !d.Volume.Boot && !want.Attaches(d.Volume.Address) {
			left = append(left, d)
		}
	}
	return left
}

// resizesEvacuee reports whether the move of a dead host's guest gives it the vCPUs, memory and hardware of Flavor,
// because no host has what it had.
func (op *Operation) resizesEvacuee() bool { return op.Action == Migrate && op.Flavor != "" }

// MayResizeEvacuees reports whether the record takes such a move. If not, a plan must leave it out, because the refusal
// would keep the host's other guests from being evacuated too.
func (st State) MayResizeEvacuees() bool { return !st.isBelow(levelDefaults) }

// sizeAfterMove returns the size that a guest has at the destination of its migration.
func (op *Operation) sizeAfterMove(in *Instance) Size {
	if op.resizesEvacuee() {
		return in.Size.WithComputeOf(op.Size)
	}
	return in.Size
}

// beginEvacuation takes from a guest what only its dead host could give it. If the move fails and that host returns,
// the higher generation has the guest redefined there.
func (t *transition) beginEvacuation(op *Operation) {
	old, ok := t.Instances.Get(string(op.Instance))
	if !ok || !op.Kind.FromDead() || t.Level < levelDefaults || op.Attempt > 0 {
		return
	}
	if op.resizesEvacuee() {
		in := *old
		in.Flavor, in.Size, in.Assignment = op.Flavor, op.sizeAfterMove(old), nil
		t.setInstance(&in)
	}
	left := t.LeftVolumes(old, op.Kind)
	for _, d := range left {
		if v, ok := t.Volumes.Get(string(d.Volume.Address)); ok {
			t.detachVolume(v, op.Instance)
		}
	}
	if op.resizesEvacuee() || len(left) > 0 {
		t.raiseGeneration(op.Instance)
	}
}
