// Package remove plans the end of what left the spec. [Instances] terminates or forgets instances, and [Hosts] releases
// hosts once nothing of ours is left on them.
package remove
