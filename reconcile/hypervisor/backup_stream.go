package hypervisor

import "io"

// DiskStream is a disk for Backups.StreamDisks. Its To gets only the old content of the blocks that the guest
// overwrites meanwhile, and such a write fails if there is no room for that.
type DiskStream struct {
	DiskCopy
	Bytes int64 // the size of the disk
	// Snapshot is the path of an instant snapshot to take and to read instead, so that the guest's writes need no room
	// in To. All disks of a call have one, or none. The caller deletes it.
	Snapshot string
	// Room is how many bytes the host may use beside To, to find the zeros of a raw disk and not send them.
	Room int64
	// Scanned is told how far the search for the disk's data has come.
	Scanned func(offset int64)
	// Save gets the length of the disk's qcow2 file, and a function that writes that. The file can be trusted only once
	// StreamDisks has succeeded.
	Save func(length int64, write func(io.Writer) error) error
}

// CopiesOf returns the DiskCopy of each stream.
func CopiesOf(disks []DiskStream) (copies []DiskCopy) {
	for _, d := range disks {
		copies = append(copies, d.DiskCopy)
	}
	return copies
}
