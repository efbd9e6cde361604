package flatten

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"testing/iotest"

	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// result is what files make of a volume that had old data.
type result struct {
	content         []byte
	written, sweeps int
}

func flatten(t *testing.T, size, maxRuns int, files ...[]byte) (got result, err error) {
	got.content = bytes.Repeat([]byte{0xee}, size)
	d := NewDisk(int64(size), func(p []byte, offset int64) error {
		got.written += copy(got.content[offset:][:len(p)], p)
		return nil
	})
	d.maxRuns = maxRuns
	for _, file := range files {
		err := d.Add(func(use func(io.Reader) error) error {
			got.sweeps++
			r := bytes.NewReader(file)
			err := use(r)
			if r.Len() > 0 {
				t.Errorf("%d bytes are unread", r.Len())
			}
			return err
		})
		if err != nil {
			return got, err
		}
	}
	covered := got.written
	for at, length := range d.Zeros(true) {
		clear(got.content[at:][:length])
		covered += int(length)
	}
	if covered != size {
		t.Errorf("%d of %d bytes were written or zeroed", covered, size)
	}
	return got, nil
}

// encode returns a qcow2 file. order rearranges its clusters, which begin as the L1 table, all L2 tables, and the data.
func encode(content []byte, bits int, order func([]int)) []byte {
	cluster, be := 1<<bits, binary.BigEndian
	clusters, perTable := len(content)/cluster, cluster/8
	tables := (clusters-1)/perTable + 1
	places := make([]int, 1+tables+clusters)
	for i := range places {
		places[i] = (i + 1) * cluster
	}
	order(places)
	file := make([]byte, (len(places)+1)*cluster)
	copy(file, "QFI\xfb\x00\x00\x00\x03")
	be.PutUint32(file[20:], uint32(bits))
	be.PutUint64(file[24:], uint64(len(content)))
	be.PutUint32(file[36:], uint32(tables))
	be.PutUint64(file[40:], uint64(places[0]))
	for n, at := range places[1+tables:] {
		table := places[1+n/perTable]
		be.PutUint64(file[places[0]+n/perTable*8:], uint64(table))
		be.PutUint64(file[table+n%perTable*8:], uint64(at))
		copy(file[at:], content[n*cluster:][:cluster])
	}
	return file
}

func random(n int) []byte {
	p := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(p)
	return p
}

func shuffle(places []int) {
	rand.New(rand.NewPCG(1, 2)).Shuffle(len(places), func(i, j int) { places[i], places[j] = places[j], places[i] })
}

func TestLayouts(t *testing.T) {
	content := random(12 << 20)
	for name, c := range map[string]struct {
		order                 func([]int)
		maxRuns, fewest, most int
	}{
		"tables first":  {func([]int) {}, 1 << 20, 1, 1},
		"tables last":   {slices.Reverse[[]int], 1 << 20, 2, 2},
		"shuffled":      {shuffle, 1 << 20, 2, 3},
		"little memory": {func(p []int) { shuffle(p[7:]) }, 1, 6, 6},
	} {
		got, err := flatten(t, len(content), c.maxRuns, encode(content, 12, c.order))
		if same := bytes.Equal(got.content, content); err != nil || !same || got.sweeps < c.fewest || got.sweeps > c.most {
			t.Errorf("%s: equal: %v after %d sweeps: %v", name, same, got.sweeps, err)
		}
	}
}

func TestAgreesWithQEMU(t *testing.T) {
	tier.Of(t, tier.CI)
	tooltest.Need(t, "qemu-img", "qemu-io")
	for _, options := range []string{"compat=0.10", "compression_type=zstd", "cluster_size=512", "cluster_size=2M"} {
		cmd := exec.Command("sh", "-ec", `
			qemu-img convert -c -f raw -O qcow2 -o $0 data full
			qemu-io -t unsafe -c 'write -P 1 7M 100k' -c 'write -P 0 4M 2M' full
			qemu-img create -f qcow2 -b full -F qcow2 second
			qemu-io -t unsafe -c 'write -P 2 8M 512' -c 'write -z 0 1M' -c 'write -P 3 3M 1M' -c 'write -z 3M 64k' second
			qemu-img create -f qcow2 -b second -F qcow2 third
			qemu-io -t unsafe -c 'write -P 4 70k 1k' -c 'write -P 0 1M 1M' third
			qemu-img convert third want
			qemu-img rebase -u -b '' third
			qemu-img rebase -u -b '' second`, options)
		cmd.Dir = t.TempDir()
		data := slices.Concat(bytes.Repeat(random(100), 30000), random(100000), make([]byte, 8<<20))[:8<<20+512]
		if err := os.WriteFile(filepath.Join(cmd.Dir, "data"), data, 0o600); err != nil {
			t.Fatal(err)
		}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		read := func(name string) []byte {
			p, _ := os.ReadFile(filepath.Join(cmd.Dir, name))
			return p
		}
		got, err := flatten(t, len(data)+1<<20, 1<<20, read("third"), read("second"), read("full"))
		same := bytes.Equal(got.content, append(read("want"), make([]byte, 1<<20)...))
		if err != nil || !same || got.sweeps != 3 || got.written > 5<<19 {
			t.Errorf("%s: equal: %v after %d sweeps and %d bytes: %v", options, same, got.sweeps, got.written, err)
		}
	}
}

func TestRefusals(t *testing.T) {
	good := encode(random(2048), 9, func([]int) {})
	with := func(at int, value byte) []byte { return slices.Replace(slices.Clone(good), at, at+1, value) }
	for name, file := range map[string][]byte{
		"empty": nil, "cut off": good[:len(good)-512], "backing file": with(15, 200), "too large": with(30, 10),
		"encrypted": with(35, 1), "short L1": with(39, 0), "subclusters": with(79, 16), "not deflated": with(1024, 0x40),
	} {
		if _, err := flatten(t, 2048, 9, file); !errors.Is(err, ErrFormat) {
			t.Errorf("%s: %v", name, err)
		}
	}
	for _, file := range [][]byte{good, good[:2000], with(0, 0)} {
		err := NewDisk(2048, func([]byte, int64) error { return nil }).Add(func(use func(io.Reader) error) error {
			return use(io.MultiReader(bytes.NewReader(file), iotest.ErrReader(io.ErrUnexpectedEOF)))
		})
		if !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("the stream's error has become %v", err)
		}
	}
}

func FuzzDisk(f *testing.F) {
	f.Add(encode(random(1024), 10, shuffle), encode(random(2048), 9, shuffle))
	f.Fuzz(func(t *testing.T, newer, older []byte) {
		if _, err := flatten(t, 100<<10+512, 2, newer, older); err != nil && !errors.Is(err, ErrFormat) {
			t.Error(err)
		}
	})
}
