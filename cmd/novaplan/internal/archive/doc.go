// Package archive writes copies of the record to files. A File appears under its name only when it is complete and
// verified; a Scheduler saves one at intervals and deletes old ones.
package archive
