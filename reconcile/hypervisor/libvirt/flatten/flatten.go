// Package flatten turns a chain of qcow2 files into the data of their disk. A [Disk] reads each file from its start to
// its end, so that its checksum can be verified. A [Reader] reads only what it is asked for.
package flatten

import (
	"bytes"
	"errors"
	"io"
	"iter"
	"math"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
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

	marks   hypervisor.Bookmarks
	files   int   // that were added
	sinceAt int64 // the bytes of runs since the last bookmark
}

// NewDisk returns an empty disk. No file may describe a larger one. write must not keep p.
func NewDisk(size int64, write func(p []byte, offset int64) error) *Disk {
	return &Disk{size: size, write: write, maxRuns: 4 << 20, unit: MaxWrite,
		decided: newBitmap(size / MaxWrite), written: newBitmap(size / MaxWrite)}
}

// UseBookmarks makes the disk pass on only what follows marks.From, and tell of further bookmarks. It must precede Add.
// What precedes that bookmark counts as passed on, its zeros included.
func (d *Disk) UseBookmarks(marks hypervisor.Bookmarks) { d.marks = marks }

// reach tells of a bookmark if at least that many bytes have been read since the last.
func (d *Disk) reach(at hypervisor.Bookmark, least int64) error {
	if d.marks.Reached == nil || d.sinceAt < max(1, least) {
		return nil
	}
	d.sinceAt = 0
	return d.marks.Reached(at)
}

// Add lays a file under those that were added before. read passes the file to use, and is called again if data lies far
// ahead of its table. Unless a write fails, use reads to the end, so that read can blame damage that it finds there.
func (d *Disk) Add(read func(use func(io.Reader) error) error) error {
	f := &file{disk: d}
	if from := d.marks.From; d.files < from.Copy {
		f.skipped = math.MaxInt64
	} else if d.files == from.Copy {
		f.skipped = from.Runs
	}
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
		if err != nil {
			return err
		}
		if len(f.later) == 0 {
			d.files++
			return d.reach(hypervisor.Bookmark{Copy: d.files}, d.marks.Stride/2)
		}
		f.isDisordered = true
	}
}

// Zeros yields the offset and length of each range that was not passed on, in ascending order. From then on they count
// as passed on. Unless isComplete, it leaves out those that a further file may still fill.
func (d *Disk) Zeros(isComplete bool) iter.Seq2[int64, int64] {
	isZero := func(n int64) bool { return n*d.unit < d.size && !d.written.has(n) && (isComplete || d.decided.has(n)) }
	return func(yield func(int64, int64) bool) {
		for n := int64(0); n*d.unit < d.size; n++ {
			if !isComplete && d.decided[n/64] == d.written[n/64] {
				n |= 63
				continue
			}
			from := n
			for ; isZero(n); n++ {
				d.written.set(n)
			}
			if n > from && !yield(from*d.unit, min(n*d.unit, d.size)-from*d.unit) {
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

// hide hides a range of all older files. Unless it isPassedOn, it is zeros.
func (d *Disk) hide(offset, length int64, isPassedOn bool) {
	for at := offset; at < min(offset+length, d.size); at += d.unit {
		if d.decided.set(at / d.unit); isPassedOn {
			d.written.set(at / d.unit)
		}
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
