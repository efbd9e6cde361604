// Package replica keeps the replicas of guests' local disks up to date. A round brings one replica to one instant. It is
// no operation, and reaches hosts through a [hostwork.Guest].
//
// [Rounds.Run] starts rounds in the background. An operation first calls [Rounds.TakeGuest], and one that uses the
// replica runs rounds by itself through a [Work]. DESIGN.md describes the stages of a round.
package replica
