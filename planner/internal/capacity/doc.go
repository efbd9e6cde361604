// Package capacity tries the loss of hosts on the future fleet. [CheckSurvival] is the spec's survive block, and
// [Count] the room for each flavor. Both leave the fleet as it was.
package capacity
