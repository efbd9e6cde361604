package diskstream

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/property"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/flatten"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/nbd"
)

// withZeros returns the comparison with an empty disk.
func withZeros(size int64) hypervisor.Comparison {
	sums := make([]byte, divideUp(size, cluster)*hypervisor.ClusterSumBytes)
	return hypervisor.Comparison{Sums: bytes.NewReader(sums), Read: io.Discard}
}

// modelSize ends within the second cluster of the third table.
const modelSize = 2*tableSpan + cluster + 512

// modelDisk has clusters that are zeros but for their 512th byte.
type modelDisk struct {
	allocated map[int64]byte
	dirty     map[string]map[int64]bool // by the name of the bitmap
}

func (d modelDisk) ReadAt(p []byte, offset int64) (int, error) {
	clear(p)
	for at := int64(511); at < int64(len(p)); at += cluster {
		p[at] = d.allocated[(offset+at)/cluster]
	}
	return len(p), nil
}

func (d modelDisk) Extents(context string, offset, length int64, visit func(int64, int64, uint32)) error {
	clusters, flags := slices.Sorted(maps.Keys(d.dirty[strings.TrimPrefix(context, nbd.Bitmap(""))])), uint32(nbd.Dirty)
	if context == nbd.Allocation {
		clusters, flags = slices.Sorted(maps.Keys(d.allocated)), 0
	}
	for _, n := range clusters {
		if n*cluster >= offset && n*cluster < offset+length {
			visit(n*cluster, min(cluster, modelSize-n*cluster), flags)
		}
	}
	return nil
}

func (d modelDisk) Cache(int64, int64) error { return errors.ErrUnsupported }

// content returns the clusters that aren't zeros.
func (d modelDisk) content() map[int64]byte {
	content := maps.Clone(d.allocated)
	maps.DeleteFunc(content, func(_ int64, value byte) bool { return value == 0 })
	return content
}

// modelChain keeps the files of a disk's backups, the oldest first, and is the store of their lists.
type modelChain struct {
	backup.Store
	t     *rapid.T
	parts []state.BackupPart
	files [][]byte
	lists map[string]*bytes.Buffer

	attempts int
	since    string // the bitmap of the last complete backup
}

func (c *modelChain) must(err error) {
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *modelChain) Put(_ context.Context, name string, write func(io.Writer) error) error {
	c.lists[name] = &bytes.Buffer{}
	return write(c.lists[name])
}

func (c *modelChain) Get(_ context.Context, name string, w io.Writer) error {
	_, err := w.Write(c.lists[name].Bytes())
	return err
}

var errInterrupted = errors.New("interrupted")

// attempt adds at most so many files of two clusters. It goes on from a resumption, which may be nil, and returns the
// next, or nil at the end. has gets the clusters that the files have or zero.
func (c *modelChain) attempt(
	d modelDisk, from *hypervisor.Resumption, files int, has map[int64]bool,
) (next *hypervisor.Resumption) {
	l, mark := NewLayout(modelSize), strconv.Itoa(c.attempts)
	c.attempts, d.dirty[mark], next = c.attempts+1, map[int64]bool{}, from
	goesOn := from != nil && d.dirty[from.Mark] != nil
	if goesOn {
		c.must(l.LimitToChanges(d, from.Mark, from.Reached))
	}
	if d.dirty[c.since] != nil && (from == nil || goesOn) {
		c.must(l.LimitToChanges(d, c.since, modelSize))
	}
	sums, err := backup.NewDiskSums(modelSize)
	c.must(err)
	defer sums.Close()
	earlier := &hypervisor.Comparison{Sums: sums, Read: io.Discard}
	for _, p := range c.parts {
		if c.must(sums.Apply(c.t.Context(), c, p)); c.since == "" {
			earlier.Until = max(earlier.Until, p.End)
		}
	}
	var list *backup.SumList
	s := hypervisor.DiskStream{Splits: true, Resume: from, Scanned: func(int64) {}}
	s.Summed = func(n int64, sum hypervisor.ClusterSum) { has[n] = true; list.Add(n, sum) }
	if len(c.parts) > 0 {
		s.Compare = func(int64) *hypervisor.Comparison { return earlier }
	}
	s.Save = func(p hypervisor.Part, write func(io.Writer) error) error {
		if files--; files < 0 {
			return errInterrupted
		}
		file, part := &bytes.Buffer{}, state.BackupPart{Stem: strconv.Itoa(len(c.parts)), Offset: p.Offset, End: p.End}
		list, next = new(backup.SumList), &hypervisor.Resumption{Reached: p.End, Mark: mark}
		defer list.Close()
		c.must(errors.Join(write(file), list.Put(c.t.Context(), c, &part)))
		c.parts, c.files = append(c.parts, part), append(c.files, file.Bytes())
		return nil
	}
	if _, err = l.Send(d, s, func(int64) int64 { return 2 * cluster }); errors.Is(err, errInterrupted) {
		return next
	}
	c.must(err)
	c.since = mark
	return nil
}

func (c *modelChain) restore() map[int64]byte {
	content := map[int64]byte{}
	disk := flatten.NewDisk(modelSize, func(p []byte, offset int64) error {
		for at := int64(511); at < int64(len(p)); at += cluster {
			content[(offset+at)/cluster] = p[at]
		}
		return nil
	})
	for _, file := range slices.Backward(c.files) {
		c.must(disk.Add(func(use func(io.Reader) error) error { return use(bytes.NewReader(file)) }))
	}
	return content
}

// read returns what random access finds in these clusters.
func (c *modelChain) read(clusters []int64) map[int64]byte {
	var copies []hypervisor.OpenCopy
	for n, file := range slices.Backward(c.files) {
		open := func() (io.ReaderAt, error) { return bytes.NewReader(file), nil }
		copies = append(copies, hypervisor.OpenCopy{Offset: c.parts[n].Offset, End: c.parts[n].End, Open: open})
	}
	content, disk, p := map[int64]byte{}, flatten.NewReader(modelSize, copies), make([]byte, 1)
	for _, n := range clusters {
		if _, err := disk.ReadAt(p, n*cluster+511); err != nil {
			c.t.Fatal(err)
		} else if p[0] != 0 {
			content[n] = p[0]
		}
	}
	return content
}

func TestChainsSurviveLostBitmapsAndInterruptions(t *testing.T) {
	tier.Of(t, tier.CI, tier.All)
	places := []int64{0, 1, perChunk - 1, perChunk, perTable - 1, perTable, 2 * perTable, 2*perTable + 1}
	property.Check(t, func(t *rapid.T) {
		d := modelDisk{map[int64]byte{}, map[string]map[int64]bool{}}
		c := &modelChain{t: t, lists: map[string]*bytes.Buffer{}}
		change := func(written map[int64]bool) {
			for range rapid.IntRange(0, 6).Draw(t, "writes") {
				n := rapid.SampledFrom(places).Draw(t, "cluster")
				d.allocated[n], written[n] = rapid.ByteRange(0, 3).Draw(t, "value"), true
				for _, bitmap := range d.dirty {
					bitmap[n] = true
				}
				if d.allocated[n] == 3 { // This one stands for a discard.
					delete(d.allocated, n)
				}
			}
			if rapid.IntRange(0, 2).Draw(t, "crash") == 0 {
				clear(d.dirty)
			}
		}
		for night := range 3 {
			var from *hypervisor.Resumption
			for _, files := range []int{rapid.IntRange(1, 4).Draw(t, "files"), 1, len(places)} {
				written, has := map[int64]bool{}, map[int64]bool{}
				change(written)
				next := c.attempt(d, from, files, has)
				for n := range has {
					if !written[n] && (from == nil && night > 0 || from != nil && n*cluster < from.Reached) {
						t.Fatalf("night %d has stored the cluster %d again", night, n)
					}
				}
				if from = next; from == nil {
					break
				}
			}
			if got, read := c.restore(), c.read(places); !maps.Equal(got, d.content()) || !maps.Equal(read, got) {
				t.Fatalf("night %d restores as %v and reads as %v, want %v", night, got, read, d.content())
			}
		}
	})
}

// discardingStore keeps nothing.
type discardingStore struct{ backup.Store }

func (discardingStore) Put(_ context.Context, _ string, write func(io.Writer) error) error {
	return write(io.Discard)
}

// BenchmarkBackup measures the controller's work for a full copy without and with checksums, and for a comparison.
func BenchmarkBackup(b *testing.B) {
	const size = 64 * chunk
	content, random := make([]byte, size), rand.NewChaCha8([32]byte{})
	for at := 0; at < size; at += 4096 { // Half of the data can be compressed.
		_, _ = random.Read(content[at : at+2048])
	}
	disk := bytes.NewReader(content)
	save := func(summed func(int64, hypervisor.ClusterSum)) error {
		_, err := backup.PutDisk(b.Context(), discardingStore{}, &backup.DiskFile{},
			func(w io.Writer) error { return fullLayout(size).Write(w, disk, summed) })
		return err
	}
	measure := func(name string, work func() error) {
		b.Run(name, func(b *testing.B) {
			b.SetBytes(size)
			for b.Loop() {
				if err := work(); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
	measure("plain", func() error { return save(nil) })
	measure("summed", func() error {
		var list backup.SumList
		defer list.Close()
		return save(list.Add)
	})
	measure("compared", func() error { return fullLayout(size).LimitToDifferences(disk, withZeros(size), 0, size) })
}
