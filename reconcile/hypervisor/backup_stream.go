package hypervisor

import (
	"bytes"
	"io"

	"golang.org/x/crypto/blake2b"
)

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
	// Summed, unless it is nil, gets the checksum of each cluster that the file has or zeroes, while that is written.
	Summed func(cluster int64, sum ClusterSum)
	// Compare, unless it is nil, is called if Since can't be used, with the bytes of data that the disk has. It returns
	// what to compare those with, or nil for a full copy.
	Compare func(length int64) *Comparison
}

// Comparison makes a copy incremental without a mark: its file gets the clusters that differ from an earlier content.
type Comparison struct {
	// Sums has the ClusterSum of each cluster of the earlier content, one after the other.
	Sums io.ReaderAt
	// Read gets the data that is read for the comparison. It may hold the reads up, or end them with an error.
	Read io.Writer
}

// ClusterBytes is the size of the pieces of a disk that have a ClusterSum. The last is filled up with zeros.
const ClusterBytes = 64 << 10

// ClusterSumBytes is the length of a ClusterSum.
const ClusterSumBytes = 16

// ClusterSum is the beginning of a cluster's BLAKE2b-256, so that nobody can make up data with the checksum of other
// data. SHA-256 takes three times as long on a processor without instructions for it. The zero value stands for zeros.
type ClusterSum [ClusterSumBytes]byte

// SumCluster returns the checksum of a cluster.
func SumCluster(data []byte) ClusterSum {
	if data[0] == 0 && bytes.Equal(data[1:], data[:len(data)-1]) {
		return ClusterSum{}
	}
	sum := blake2b.Sum256(data)
	return ClusterSum(sum[:])
}

// CopiesOf returns the DiskCopy of each stream.
func CopiesOf(disks []DiskStream) (copies []DiskCopy) {
	for _, d := range disks {
		copies = append(copies, d.DiskCopy)
	}
	return copies
}
