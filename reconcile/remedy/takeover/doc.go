// Package takeover claims a fleet's hosts for this cluster and rebuilds the record from what they hold: instances from
// the stamps of their domains, and snapshots, volumes and shelved instances from their labels. It recovers a record
// that was lost or has fallen behind. Start with [Run].
//
// Only hosts and domains of the same fleet are taken. A takeover is never automatic, because it takes hosts away from
// the cluster that has claimed them. It can be repeated, and must be if a host did not answer: until then no new
// instance is created, because it may already exist on that host.
//
// A takeover writes the claims first, then the record, then the stamps. A crash in between leaves the hosts claimed and
// unread, for the next try. Each domain that is taken gets a higher generation, so that a former controller that is
// still running notices that it is behind.
//
// An address may be stored in the record, a label and a stamp, of which a rename has reached only some; renames.go
// decides between them. The planner's identity.Check stops the next plan if an old address has come back nevertheless.
//
// A migration that has frozen its instance can't determine the guest's location by itself. Once all hosts were read,
// the takeover ends it and records the location that the hosts show.
//
// A replica is never rebuilt from its files, which go to the trash once its guest was found with its own disks.
//
// Scenarios that need a whole controller are tested in package reconcile, in takeover_*_test.go.
package takeover
