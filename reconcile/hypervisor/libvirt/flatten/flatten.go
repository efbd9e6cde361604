// Package flatten turns a chain of qcow2 files into the data of their disk. It reads each file only from its start to
// its end, as one that is compressed or encrypted has to be. Begin at [Disk].
package flatten

import (
	"bytes"
	"errors"
	"io"
	"iter"
)

// ErrFormat means that a file is no qcow2 file that this package can read.
var ErrFormat = errors.New("unreadable qcow2 file")

// MaxWrite is the most that a Disk passes on at once. No cluster is larger.
const MaxWrite = 2 << 20

// Disk receives the files of a chain, the newest first. It passes on each of its bytes at most once, in no particular
// order, and leaves out the clusters that are all zeros. It keeps two bits for each cluster.
type Disk struct {
	size    int64
	write   func(p []byte, offset int64) error
	maxRuns int // limits the runs of a file that wait for their data

	unit             int64 // the bytes for which a bit stands: the smallest cluster so far
	decided, written bitmap
}

// NewDisk returns an empty disk. No file may describe a larger one. write must not keep p.
func NewDisk(size int64, write func(p []byte, offset int64) error) *Disk {
	return &Disk{size: size, write: write, maxRuns: 4 << 20, unit: MaxWrite,
		decided: newBitmap(size / MaxWrite), written: newBitmap(size / MaxWrite)}
}

// Add lays a file under those that were added before. read passes the file to use, and is called again if data lies far
// ahead of its table. Unless a write fails, use reads to the end, so that read can blame damage that it finds there.
func (d *Disk) Add(read func(use func(io.Reader) error) error) error {
	f := &file{disk: d}
	defer f.close()
	for {
		err := read(func(r io.Reader) error {
			err := f.sweep(r)
			if err == nil || errors.Is(err, ErrFormat) {
				if _, err := io.Copy(io.Discard, r); err != nil {
					return err
				}
			}
			return err
		})
		if err != nil || len(f.later) == 0 {
			return err
		}
	}
}

// Zeros yields the offset and length of each range that was not passed on, in ascending order.
func (d *Disk) Zeros() iter.Seq2[int64, int64] {
	return func(yield func(int64, int64) bool) {
		for at := int64(0); at < d.size; at += d.unit {
			from := at
			for at < d.size && !d.written.has(at/d.unit) {
				at += d.unit
			}
			if at > from && !yield(from, min(at, d.size)-from) {
				return
			}
		}
	}
}

// refine makes the bitmaps fit a file with clusters of a size.
func (d *Disk) refine(cluster int64) {
	if cluster < d.unit {
		d.decided, d.written = d.decided.stretched(d.unit/cluster), d.written.stretched(d.unit/cluster)
		d.unit = cluster
	}
}

// putZeros hides a range of all older files.
func (d *Disk) putZeros(offset, length int64) {
	for at := offset; at < min(offset+length, d.size); at += d.unit {
		d.decided.set(at / d.unit)
	}
}

var zeros [MaxWrite]byte

// put passes on those parts of p that no newer file has.
func (d *Disk) put(p []byte, offset int64) error {
	for at, end := int64(0), int64(len(p)); at < end; at += d.unit {
		from := at
		for at < end && d.decide((offset+at)/d.unit, p[at:min(at+d.unit, end)]) {
			at += d.unit
		}
		if at > from {
			if err := d.write(p[from:min(at, end)], offset+from); err != nil {
				return err
			}
		}
	}
	return nil
}

// decide gives the n-th unit a content unless it has one, and reports whether that has to be written.
func (d *Disk) decide(n int64, content []byte) bool {
	isData := !d.decided.has(n) && !bytes.Equal(content, zeros[:len(content)])
	if d.decided.set(n); isData {
		d.written.set(n)
	}
	return isData
}

type bitmap []uint64

func newBitmap(last int64) bitmap { return make(bitmap, last/64+1) }

func (b bitmap) has(n int64) bool { return b[n/64]&(1<<(n%64)) != 0 }

func (b bitmap) set(n int64) { b[n/64] |= 1 << (n % 64) }

// stretched returns a bitmap that repeats each bit.
func (b bitmap) stretched(times int64) bitmap {
	wide := make(bitmap, int64(len(b))*times)
	for n := range int64(len(b)) * 64 {
		for i := int64(0); i < times && b.has(n); i++ {
			wide.set(n*times + i)
		}
	}
	return wide
}
