// Package disk provides the images, overlays and config drives that domains use. Start with Images.EnsureImage,
// EnsureVolume and Images.OpenDrive.
//
// # Images
//
// An image passes through two caches. The Store, on the controller, fetches it once, verifies its checksum and format,
// and exposes only complete files. The Cache uploads it once into each pool, and then creates a marker volume to show
// that the upload is complete. A volume without a marker is an upload that is in progress or was abandoned. Overlays
// use the cached volume as their backing file, so it is never written again.
//
// # File names
//
// libvirt deletes and fills files by name, and a call whose reply was lost may take effect minutes later, even after
// the guest has moved away and back. No name is therefore ever used for two files:
//
//   - np-<uuid>-<role>-<n>.qcow2 is a disk as it was built on the n-th host that was tried. Each incarnation of an
//     instance has its own UUID.
//   - np-<uuid>-<role>-g<generation>-<token>.qcow2 is a disk that was moved between local pools, or an image that
//     shelving made of one. The token identifies the attempt and is committed before the file is created.
//   - np-image-<12 digits of the SHA-256>.<format> is a cached image. Later slots add -<n> after the digits. The marker
//     has the extension .ok, and is 512 bytes long if the image is complete and 1024 if the slot is retired.
//   - np-<uuid>-volume.qcow2 is a volume.
//   - np-<uuid>-snapshot-<token>.qcow2 is a snapshot or backup of a root disk.
//   - A name with .<digits>.label instead of .qcow2 is the label of that file.
//
// The roles are rescue, root, ephemeral, swap and config (the config drive, which ends in .img). The names of an
// instance's files are stored in the record and in its domain's stamp, and are never derived again. A file that a
// delayed call creates for an abandoned move stays empty, belongs to no domain, and can be removed by hand.
//
// # Labels
//
// No domain describes a snapshot, a volume or the first image of a shelved instance. A label holds the record's entry
// for such a file, as JSON after a checksum line, so that a takeover can rebuild a lost record. The step that creates
// the file writes the label before the operation ends. The digits in a label's name are a checksum of the entry, so
// housekeeping can find and rewrite outdated labels (after a rename, for example) from a list of names alone. A file
// loses its label when it goes to the trash. Before a shelved instance is defined again, its images are labelled
// "returning"; from then on its domain is authoritative.
package disk
