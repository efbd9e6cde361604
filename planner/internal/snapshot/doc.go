// Package snapshot plans snapshots: those that snapshot blocks declare ([Reconcile], [Volumes]), those that a command
// requests ([TakeOnRequest]), and the volumes that are filled from them. Package backup decides when a scheduled one is
// due, and package restore goes back to one.
package snapshot
