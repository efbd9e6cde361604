package state

import (
	"testing"

	"github.com/novaplan/novaplan/spec"
)

// exerciseReplicas places a replica, loses a disk of it, copies it again, and fails over.
func exerciseReplicas(t *testing.T) *machine {
	m := newReplicaMachine(t)
	partial := m.round("")
	partial.Copy.Disks, partial.Event = partial.Copy.Disks[:1], "its replica needs a full copy"
	partial.Lost = []ReplicaFile{{Host: h1, Path: "np-lost"}}
	m.note(partial)
	m.setMode(0, spec.ModeFenced)
	m.mustRefuse(WrongPhase, start(m.plan(failoverOp(h1))))
	m.note(m.round(""))
	m.end(m.begin(failoverOp(h1)), "np-root-base", "np-eph-base")
	m.setMode(0, spec.ModeActive)
	return m.machine
}
