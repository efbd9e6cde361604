// Package overview keeps one versioned copy of the fleet's status for all clients that follow it, so that each gets
// only the rows that changed and further clients cost next to nothing. Begin at Feed.
package overview
