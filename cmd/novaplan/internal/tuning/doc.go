// Package tuning holds every adjustment of Go's garbage collector and scheduler. ForCommand, ForServer and ForChild set
// up the three kinds of process; LimitGarbage and StayBelow apply to one phase of a command.
package tuning
