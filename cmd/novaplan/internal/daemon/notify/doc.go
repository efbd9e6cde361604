// Package notify tells people what happens in a fleet, by webhook, mail and command. Begin at Service.Run.
//
// The record has each receiver's place in the history and the conditions that it knows of (state.Receiver). The leader
// composes a message from the difference to the present, delivers it, and then commits the new place. So a message
// arrives at least once, whoever leads, and a receiver that was down gets one summary.
//
// An urgent condition is owed to a receiver once it is due, and is told even if it ends first; see owed.go. pace.go
// says when a message may leave. health.go watches the receivers themselves.
package notify
