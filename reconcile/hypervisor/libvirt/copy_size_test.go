package libvirt

import (
	"bytes"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest"
)

func TestSavedByCompression(t *testing.T) {
	tooltest.Need(t, "qemu-img")
	const data = 6 << 20
	raw, half := filepath.Join(t.TempDir(), "raw"), make([]byte, 2<<10)
	var content []byte
	for random := rand.NewChaCha8([32]byte{}); len(content) < data; {
		_, _ = random.Read(half)
		content = append(append(content, half...), bytes.Repeat([]byte{1}, len(half))...)
	}
	if err := os.WriteFile(raw, append(content, make([]byte, data)...), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, options := range [][]string{
		{}, {"-c"}, {"-c", "-o", "compat=0.10"}, {"-c", "-o", "cluster_size=16k"}, {"-c", "-o", "extended_l2=on"},
	} {
		args := append(append([]string{"convert", "-f", "raw", "-O", "qcow2"}, options...), raw, raw+".qcow2")
		if out, err := exec.Command("qemu-img", args...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		file, err := os.ReadFile(raw + ".qcow2")
		if err != nil {
			t.Fatal(err)
		}
		saved, err := savedByCompression(func(offset, length uint64) ([]byte, error) {
			return file[offset:min(offset+length, uint64(len(file)))], nil
		})
		if got := int64(len(file)) + saved; err != nil || got < data || got > data+1<<20 {
			t.Errorf("with %v, %d bytes of data are measured as %d: %v", options, data, got, err)
		}
	}
}
