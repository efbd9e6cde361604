package libvirt

import (
	"context"
	"math/rand/v2"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// spreadSamples is the number of equal parts of a file from each of which compareSamples takes a block.
const spreadSamples = 64

// compareSamples compares blocks of a range through this process, where QEMU can neither compare nor hash all of it.
// With NoSamples, those are all its blocks.
func (s *sending) compareSamples(ctx context.Context, offset, length int64) error {
	size, blocks := int64(edgeBytes), sampleBlocks(length/edgeBytes)
	if s.NoSamples {
		size, blocks = mostStreamed, nil
		for block := int64(0); block*size < length; block++ {
			blocks = append(blocks, block)
		}
	}
	for i, block := range blocks {
		at := offset + block*size
		original, err := s.h.readRange(ctx, s.from, at, min(size, offset+length-at))
		if err != nil {
			return err
		}
		if err := s.destHost.checkRange(ctx, s.to, at, original, false); err != nil {
			return err
		}
		s.report(hypervisor.SendProgress{
			Comparing: true, Sampling: !s.NoSamples, Done: int64(i+1) * size, Total: int64(len(blocks)) * size,
		})
	}
	return nil
}

// sampleBlocks chooses among n blocks: one at random from each part, the last, and more near the beginning, where a
// sparse file has its tables and most of its data.
func sampleBlocks(n int64) (blocks []int64) {
	part := (n + spreadSamples - 1) / spreadSamples
	for block := int64(1); block < part; block *= 2 {
		blocks = append(blocks, block-1)
	}
	for first := int64(0); first < n; first += part {
		blocks = append(blocks, first+rand.N(min(part, n-first)))
	}
	return append(blocks, n-1)
}
