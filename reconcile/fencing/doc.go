// Package fencing proves that the guests of a silent host are dead, so that they can start elsewhere. It takes hosts
// through the stages of [state.FenceStage], by itself in [Fencer.Run] and on request in [Fencer.Fence].
//
// Silence only decides whether to try (obstacles.go). The proof is a power state that was read back, or a lease that
// has expired (proof.go). It holds until the host's next sign of life, after which the host must be fenced anew.
//
// Disks without a lock need more than a lease: power that is off, or Ceph's blocklist (blocklist.go).
//
// Stages are in the record, and each step names the version and the epoch that it was decided in. What was heard of a
// host is not (watch.go): a new leader listens for itself, and repeats an attempt that its predecessor left open.
//
// Scenarios are tested in package reconcile, in the simulation and in the lab.
package fencing
