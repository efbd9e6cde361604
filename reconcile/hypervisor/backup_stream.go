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
	// Splits lets the disk come in several files, each with about a Stride of its data.
	Splits bool
	// Resume, unless it is nil, asks only for what the files of earlier calls lack. It needs Splits.
	Resume *Resumption
	// Save gets each qcow2 file of the disk, in order, and a function that writes that. Once it has been written, the
	// file has what the disk had at the instant of the call.
	Save func(part Part, write func(io.Writer) error) error
	// Summed, unless it is nil, gets the checksum of each cluster that the file has or zeroes, while that is written.
	Summed func(cluster int64, sum ClusterSum)
	// Refines has Compare called for the changes that a mark tells too, because that may name far more.
	Refines bool
	// Compare, unless it is nil, is called if no mark has the changes of some of the disk, with the bytes of data there.
	// It returns what to compare those with, or nil for a full copy of the whole disk.
	Compare func(length int64) *Comparison
}

// Resumption says how far earlier calls have come. Up to the byte Reached, a disk needs only its changes since Mark. If
// that mark is missing or can't be trusted, DiskCopy.Since isn't used either.
type Resumption struct {
	Reached int64
	Mark    string
}

// Part describes one file of a DiskStream. The ranges of the files of a call follow each other, from the start of the
// disk to its end. If a Resumption's mark is used, the first covers at least what that has reached.
type Part struct {
	Offset, End int64
	Length      int64 // of the file
	IsEmpty     bool  // it has no clusters, so Save needn't write it
	// Adds says that the files of the call lack what the caller has from earlier ones.
	Adds bool
	// Left is about the bytes that the further files of the disk have.
	Left int64
}

// The limits of a Stride.
const (
	LeastStride   = 64 << 20
	longestStride = 16 << 30
	mostStrides   = 1024
)

// Stride returns how many of the bytes of a copy an interruption may cost.
func Stride(bytes int64) int64 {
	return max(LeastStride, min(bytes/10, longestStride), bytes/mostStrides)
}

// Comparison makes a copy incremental without a mark: its file gets the clusters that differ from an earlier content.
type Comparison struct {
	// Sums has the ClusterSum of each cluster of the earlier content, one after the other.
	Sums io.ReaderAt
	// Until, unless it is 0, says that the earlier content has only zeros from this byte on. The data there is not
	// compared, and goes into the file as it is.
	Until int64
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
