// Package pending brings the approved, unfinished operations into the draft, and withdraws those that have become
// obsolete or no longer fit. Begin at [Resume].
package pending
