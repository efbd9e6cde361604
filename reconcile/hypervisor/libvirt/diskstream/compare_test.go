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
	dirty     map[int64]bool
}

func (d modelDisk) ReadAt(p []byte, offset int64) (int, error) {
	clear(p)
	for at := int64(511); at < int64(len(p)); at += cluster {
		p[at] = d.allocated[(offset+at)/cluster]
	}
	return len(p), nil
}

func (d modelDisk) Extents(context string, offset, length int64, visit func(int64, int64, uint32)) error {
	clusters, flags := slices.Sorted(maps.Keys(d.dirty)), uint32(nbd.Dirty)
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
	t       *rapid.T
	backups []*state.Backup
	files   [][]byte
	lists   map[string]*bytes.Buffer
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

// backUp adds a backup, and returns the clusters that it has or zeroes.
func (c *modelChain) backUp(d modelDisk, hasBitmap bool) map[int64]bool {
	l := NewLayout(modelSize)
	if hasBitmap {
		c.must(l.LimitToChanges(d, "since"))
	}
	c.must(l.FindData(d, 0, func(int64) {}))
	if !hasBitmap && len(c.backups) > 0 {
		sums, err := backup.NewDiskSums(modelSize)
		c.must(err)
		defer sums.Close()
		for _, b := range c.backups {
			c.must(sums.Apply(c.t.Context(), c, b, 0))
		}
		c.must(l.LimitToDifferences(d, hypervisor.Comparison{Sums: sums, Read: io.Discard}))
	}
	var list backup.SumList
	defer list.Close()
	file, has := bytes.NewBuffer(make([]byte, 0, l.Length())), map[int64]bool{}
	c.must(l.Write(file, d, func(n int64, sum hypervisor.ClusterSum) {
		has[n] = true
		list.Add(n, sum)
	}))
	b := &state.Backup{ID: strconv.Itoa(len(c.backups)), Disks: make([]state.BackupDisk, 1)}
	c.must(list.Put(c.t.Context(), c, b, 0))
	c.backups, c.files = append(c.backups, b), append(c.files, file.Bytes())
	clear(d.dirty)
	return has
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

func TestChainsWithLostBitmapsRestoreAndStoreOnlyDifferences(t *testing.T) {
	tier.Of(t, tier.Test, tier.All)
	places := []int64{0, 1, perChunk - 1, perChunk, perTable - 1, perTable, 2 * perTable, 2*perTable + 1}
	property.Check(t, func(t *rapid.T) {
		d, c := modelDisk{map[int64]byte{}, map[int64]bool{}}, &modelChain{t: t, lists: map[string]*bytes.Buffer{}}
		for night := range 5 {
			before := d.content()
			for range rapid.IntRange(0, 6).Draw(t, "writes") {
				n := rapid.SampledFrom(places).Draw(t, "cluster")
				d.allocated[n], d.dirty[n] = rapid.ByteRange(0, 3).Draw(t, "value"), true
				if d.allocated[n] == 3 { // This one stands for a discard.
					delete(d.allocated, n)
				}
			}
			hasBitmap := night > 0 && rapid.Bool().Draw(t, "bitmap")
			has := c.backUp(d, hasBitmap)
			if got := c.restore(); !maps.Equal(got, d.content()) {
				t.Fatalf("night %d restores as %v, want %v", night, got, d.content())
			}
			for n := range has {
				if night > 0 && !hasBitmap && before[n] == d.allocated[n] {
					t.Fatalf("night %d has stored the cluster %d again", night, n)
				}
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
		_, err := backup.PutDisk(b.Context(), discardingStore{}, "", &state.BackupDisk{},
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
	measure("compared", func() error { return fullLayout(size).LimitToDifferences(disk, withZeros(size)) })
}
