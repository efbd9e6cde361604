// Package hostwork gives work on hosts the checks that all of it needs, whether or not it is an operation. An [Access]
// claims hosts for its epoch, makes sure that a pool is there before it trusts a "not found", and reports progress. A
// [Guest] adds what concerns one instance: its stamp, the disks that its domain uses, its layers, and the room that its
// temporary files may take.
//
// Package operation builds both for each run, and package replica for each round. A new kind of background work starts
// with [Env.Begin], and needs no operation in the record.
package hostwork
