// Package transfer copies disks that nothing writes to: those of stopped guests, detached volumes, shelved images,
// snapshots and backups. Begin at [Env.Run].
//
// [Choose] is the one choice of a route, and is pure. [Env.Run] is the one way to take it: it checks the room, verifies
// the source, creates the target, copies, compares, and deletes its temporary files. It warns whenever data makes a
// detour through the controller, or a copy is only sampled. DESIGN.md has the table of routes.
//
// The disks of a running guest are copied by the guest's own QEMU, and are not the subject of this package.
package transfer
