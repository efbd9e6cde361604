// Package stack combines the specs of a fleet's stacks, and keeps them from harming each other.
//
// A *part* is the spec of one stack. The *whole* has the settings of the host stack and the blocks of all: those of the
// host stack first, then those of the tenants by name. Since every address says which stack it belongs to, [Replace]
// and [Part] convert between the two. [Catalog] lists what stacks share, and [CheckPart] and [CheckChange] judge a
// new part.
//
// Functions take a stack as its tenant name, which is "" for the host stack. The package is pure.
package stack
