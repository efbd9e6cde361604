package qcow2_test

import (
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/novaplan/novaplan/internal/qcow2"
	"github.com/novaplan/novaplan/internal/test/tooltest"
)

func TestQEMUReadsWhatWasWrittenInAnyOrder(t *testing.T) {
	tooltest.Need(t, "qemu-img")
	for name, c := range map[string]struct{ size, writes, longest int64 }{
		"empty":                      {1 << 20, 0, 0},
		"partial last cluster":       {1<<20 + 512, 40, 200 << 10},
		"several blocks of counters": {8 << 30, 40_000, 8},
	} {
		t.Run(name, func(t *testing.T) {
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			create := func(name string) *os.File {
				f, err := os.Create(filepath.Join(t.TempDir(), name))
				must(err)
				t.Cleanup(func() { f.Close() })
				return f
			}
			image, raw := create("image"), create("raw")
			must(raw.Truncate(c.size))
			w, err := qcow2.NewWriter(image, c.size)
			must(err)
			source := rand.NewChaCha8([32]byte{})
			for random, n := rand.New(source), int64(0); n < c.writes; n++ {
				p := make([]byte, 1+random.Int64N(c.longest))
				_, _ = source.Read(p)
				at := min(random.Int64N(c.size), c.size-int64(len(p)))
				_, err = w.WriteAt(p, at)
				must(err)
				_, err = raw.WriteAt(p, at)
				must(err)
			}
			if _, err := w.WriteAt([]byte{1, 2}, c.size-1); err == nil {
				t.Error("a write beyond the end is accepted")
			}
			must(w.Finish())
			for _, args := range [][]string{
				{"check", image.Name()}, {"compare", "-f", "qcow2", "-F", "raw", image.Name(), raw.Name()},
			} {
				if out, err := exec.Command("qemu-img", args...).CombinedOutput(); err != nil {
					t.Errorf("qemu-img %s: %v\n%s", args[0], err, out)
				}
			}
		})
	}
}
