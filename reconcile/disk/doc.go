// Package disk provides the images, overlays and config drives that domains use. Start with Images.EnsureImage,
// EnsureVolume and ConfigDrive.Open.
//
// Operations name a volume by a Ref. The type of its pool selects the Backend that creates, grows and transfers it.
//
// An image passes through two caches. The Store, on the controller, fetches it once, verifies its checksum and format,
// and exposes only complete files. The Cache uploads it once into each pool, and then creates a marker volume to show
// that the upload is complete. A volume without a marker is an upload that is in progress or was abandoned. Overlays
// use the cached volume as their backing file, so it is never written again.
//
// An image that is compressed or in another hypervisor's format is converted in the Store, when a pool first needs it
// (convert.go). It keeps the digest of its source.
//
// No file name is ever used twice, because a deletion may take effect long after it was sent and must not hit a newer
// file. An abandoned upload therefore leaves a marker that retires its slot, and the next upload uses the image's next
// slot (cache.go). reconcile/operation/DESIGN.md lists all file names and explains labels.
package disk
