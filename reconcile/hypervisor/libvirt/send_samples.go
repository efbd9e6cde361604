package libvirt

import (
	"bytes"
	"fmt"
	"math/rand/v2"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// spreadSamples is the number of equal parts of a file from each of which compareSamples takes a block.
const spreadSamples = 64

// compareSamples compares blocks of a range through this process, where QEMU can't compare all of it. Neither libvirt
// nor QEMU has a call for a checksum.
func (s *sending) compareSamples(offset, length int64) error {
	blocks := sampleBlocks(length / edgeBytes)
	for i, block := range blocks {
		at := offset + block*edgeBytes
		original, err := s.source.readRange(s.from, at, edgeBytes)
		if err != nil {
			return err
		}
		copied, err := s.dest.readRange(s.to, at, edgeBytes)
		if err != nil {
			return err
		}
		if !bytes.Equal(original, copied) {
			return fmt.Errorf("%w: somewhere in the %d bytes at %d", errReadBackDiffers, edgeBytes, at)
		}
		s.report(hypervisor.SendProgress{
			Comparing: true, Sampling: true, Done: int64(i+1) * edgeBytes, Total: int64(len(blocks)) * edgeBytes,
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

// readRange returns a small part of a volume, which is shorter at the volume's end.
func (s *session) readRange(ref golibvirt.StorageVol, offset, length int64) ([]byte, error) {
	var data bytes.Buffer
	err := s.stream(func(rpc *golibvirt.Libvirt) error {
		return rpc.StorageVolDownload(ref, &data, uint64(offset), uint64(length), 0)
	})
	return data.Bytes(), err
}
