// Package remove plans the removal of objects that left the spec. [Instances] terminates or forgets instances, and
// [Hosts] releases hosts once nothing of ours is left on them.
package remove
