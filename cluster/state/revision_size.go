package state

import (
	"errors"
	"fmt"
	"iter"

	"github.com/klauspost/compress/zstd"
)

// maxExpanded is several times the decompressed size of the largest chunk that EncodeSpec writes.
const maxExpanded = 1 << 20

// ErrChunkTooLarge says that a chunk holds more than novaplan ever puts into one.
var ErrChunkTooLarge = errors.New("it expands to more than 1 MiB")

// ExpandedSizes yields the decompressed size of each chunk, in constant memory. Use it on untrusted chunks before
// decoding them. cache may be nil. Errors: ErrChunkTooLarge, ErrCorrupt.
func ExpandedSizes(chunks []Chunk, cache ChunkCache) iter.Seq2[int64, error] {
	return func(yield func(int64, error) bool) {
		zr, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxExpanded))
		if err != nil {
			panic(err) // the options are constant
		}
		defer zr.Close()
		var raw []byte
		for i := range chunks {
			if cache != nil {
				if known := cache.Get(chunks[i]); known != nil && known.Expanded <= maxExpanded {
					if !yield(known.Expanded, nil) {
						return
					}
					continue
				}
			}
			raw, err = zr.DecodeAll(chunks[i].Data, raw[:0])
			if errors.Is(err, zstd.ErrDecoderSizeExceeded) || errors.Is(err, zstd.ErrWindowSizeExceeded) {
				err = fmt.Errorf("chunks[%d]: %w", i, ErrChunkTooLarge)
			} else if err != nil {
				err = fmt.Errorf("chunks[%d]: %w: %v", i, ErrCorrupt, err)
			}
			if !yield(int64(len(raw)), err) {
				return
			}
		}
	}
}

// SpecCount measures the size of a spec.
type SpecCount struct {
	Blocks  int64 // each element of a count or for_each is one
	Objects int64 // structs and maps, the blocks among them
	Values  int64 // of any kind, names of fields included
}

// CountSpec counts what DecodeSpec would build, without building it. It stops at damage, as DecodeSpec does.
func CountSpec(chunks []Chunk) SpecCount {
	data, err := decompress(chunks)
	if err != nil {
		return SpecCount{}
	}
	total, _ := countItems(data)
	return total
}

func (c *SpecCount) add(more SpecCount) {
	c.Blocks, c.Objects, c.Values = c.Blocks+more.Blocks, c.Objects+more.Objects, c.Values+more.Values
}

// countItems is CountSpec for decompressed items. alone is false if they are damaged, or begin with a difference.
func countItems(data []byte) (total SpecCount, alone bool) {
	alone = true
	var base SpecCount // a block stored as a difference inherits the values of its base
	for it, err := range items(data) {
		if err != nil {
			return total, false
		}
		if it.Whole != nil {
			base = countValues(it.Whole)
		} else if base == (SpecCount{}) {
			alone = false
		}
		if it.Kind != kindSecret {
			total.Blocks++
		}
		delta := countValues(it.Delta)
		total.Objects += max(base.Objects, delta.Objects)
		total.Values += max(base.Values, delta.Values)
	}
	return total, alone
}

// countValues counts the values of well-formed CBOR. A null counts as an object: in a list of structs it becomes one.
func countValues(data []byte) (count SpecCount) {
	for len(data) > 0 {
		head := data[0]
		major, length, rest, _ := cutHead(data) // the parts of an indefinite length follow as values
		data = rest
		count.Values++
		switch {
		case major == cborMap, head == cborNull, head == cborUndefined:
			count.Objects++
		case major == cborBytes, major == cborText:
			data = data[min(length, uint64(len(data))):]
		}
	}
	return count
}
