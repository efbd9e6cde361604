// Package volume plans the life of volumes: create, attach, grow, move, detach, delete and undelete. It also moves the
// disks of instances between pools. Several phases affect a volume, so a [Ledger] tracks the state that each will have
// and keeps its jobs in sequence.
package volume
