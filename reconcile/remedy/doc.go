// Package remedy has no code of its own. Its subpackages do the work of the commands with which an operator brings the
// record and the hosts back into agreement:
//
//   - resolve ends the freeze of one instance, by keeping one copy of its disks.
//   - takeover rebuilds a record that was lost or has fallen behind, from what the hosts hold.
package remedy
