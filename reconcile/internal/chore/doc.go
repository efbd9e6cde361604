// Package chore has the chores that keep a copy of something up to date: the labels in pools, the hosts' logins for
// Ceph, and the record's copies of firmware state and PCI addresses. Each is a method of [Keeper]. The chores that
// delete files and definitions are below reconcile/housekeeping, and reconcile/housekeeping.go puts all in order.
package chore
