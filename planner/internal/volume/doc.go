// Package volume plans the life of volumes: create, attach, grow, detach, delete and undelete. Several phases affect a
// volume, so a [Ledger] tracks the state that each will have and keeps its jobs in sequence.
package volume
