// Package recovery decides how a migration continues, given the observed state of its source and destination. [Judge]
// looks the verdict up in a table. DESIGN.md lists every cell.
//
// The same tables serve the leader that started the migration and a new leader that finds it in progress: a lost answer
// and a lost leader are the same case.
package recovery
