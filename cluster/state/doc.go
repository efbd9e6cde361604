// Package state is the replicated record: State, the commands that change it, and Apply.
//
// The package is pure. Apply uses no clock, goroutine, randomness, log or map order, so replaying the same entries
// gives the same state, byte for byte, on every member and on every binary that supports the state's Level.
//
// A State is immutable and shares structure with its earlier versions. It may be kept indefinitely and read from any
// goroutine, but must never be modified through its pointers.
//
// Begin with state.go for the data, command.go for the commands and apply.go for their dispatch. An operation passes
// through approve.go, start.go and then finish.go or withdraw.go. The stored formats are in encoding.go (log entries),
// revision.go (specs) and snapshot.go (the whole State). DESIGN.md explains levels, indexes and how to add a command.
//
// The files backup*.go and restore*.go are about the disks of guests; backup_operation.go says which operations back
// them up and restore them. The files disksnapshot*.go have their snapshots.
package state
