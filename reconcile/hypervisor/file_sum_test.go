package hypervisor_test

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// TestSummer spells out the format, because its checksums are stored.
func TestSummer(t *testing.T) {
	data := bytes.Repeat([]byte("seventeen letters"), 1<<20)
	const head, second = 262144, 262144 + 16777216
	for length, pieces := range map[int][][]byte{
		0:          nil,
		3:          {slices.Concat(data[:3], make([]byte, 509))},
		head:       {data[:head]},
		second + 1: {data[:head], data[head:second], slices.Concat(data[second:][:1], make([]byte, 511))},
	} {
		var lines []byte
		for _, piece := range pieces {
			lines = fmt.Appendf(lines, "%x\n", sha256.Sum256(piece))
		}
		sum := hypervisor.NewSummer()
		for part := range slices.Chunk(data[:length], 99991) {
			_, _ = sum.Write(part)
		}
		got, want := sum.Finish(), fmt.Sprintf("%x", sha256.Sum256(fmt.Appendln(lines, length)))
		if got.Sum != want || got.Bytes != int64(length) || !bytes.Equal(got.Header, data[:min(length, 512)]) {
			t.Errorf("%d bytes: got %+v, want %s", length, got, want)
		}
	}
}
