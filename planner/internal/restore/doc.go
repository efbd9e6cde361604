// Package restore plans restores from backups and snapshots: of an instance on its own host ([OnRequest]), and of a
// volume ([VolumeOnRequest]). For an instance on a dead host it chooses between a backup and a failover to the replica
// ([LostOnRequest], [LostUnasked]). [Problems] says what a later restore would lack.
package restore
