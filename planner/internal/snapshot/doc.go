// Package snapshot plans copies of root disks: those that snapshot blocks declare ([Reconcile]), those that a one-off
// command requests ([TakeOnRequest]), and scheduled ones ([Backups]).
package snapshot
