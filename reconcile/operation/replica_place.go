package operation

// placeReplicaSteps change no host. The rounds that follow make the copy, so that the guest is free meanwhile.
func placeReplicaSteps() []Step {
	return []Step{{Name: "note", Does: "Record where the replica belongs. Its rounds then fill it.", Do: doNothing}}
}
