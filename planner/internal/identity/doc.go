// Package identity works out which instance or volume of an edited spec is which one of the record. Addresses alone do
// not decide that: removing an element from the middle of a list, or renaming a block, would hand one instance's disks
// to another or destroy them.
//
// A match pairs the old and new elements by name, IP addresses, user data and volumes. A rename is an element whose
// address changes. A shuffle is a set of renames that take over each other's addresses, and is applied as a whole or
// not at all. Volumes and snapshots follow their instances, and all blocks follow the element of their module.
//
// While a proposal is prepared, [WithImpliedMoves] and [WithShuffles] mark the moves that take effect. While it is
// planned, [Check] refuses those that the user has not confirmed with moved or removed blocks.
package identity
