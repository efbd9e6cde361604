// Package snapshot plans copies of root disks: those that snapshot blocks declare ([Reconcile]), those that a one-off
// command requests ([TakeOnRequest]), and scheduled ones ([Backups]). It also plans the commands for
// backups that are kept elsewhere: [BackUpOnRequest], [RestoreOnRequest] and [TendOnRequest].
package snapshot
