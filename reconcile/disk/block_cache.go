package disk

import (
	"bytes"
	"fmt"
	"io"
	"slices"
)

// BlockCache keeps the blocks that were read last from some files, which lie in a place where each read is slow. The
// zero value is empty. Neither it nor its readers are safe for concurrent use.
type BlockCache struct {
	blocks []cachedBlock // the one that was used last comes last
}

type cachedBlock struct {
	of   *blockReader
	n    int64
	data []byte
}

const (
	mostBlocks = 32
	rangeBytes = 512 << 10
)

// Open returns the reader of a file of that size. load returns its n-th block, which is shorter only at the end.
func (c *BlockCache) Open(size, blockBytes int64, load func(n int64) ([]byte, error)) io.ReaderAt {
	return &blockReader{c, size, blockBytes, load}
}

// OpenRanges is Open for a file of which get copies any range.
func (c *BlockCache) OpenRanges(size int64, get func(offset, length int64, w io.Writer) error) io.ReaderAt {
	return c.Open(size, rangeBytes, func(n int64) ([]byte, error) {
		var block bytes.Buffer
		if err := get(n*rangeBytes, rangeBytes, &block); err != nil {
			return nil, err // The block may still be written to.
		}
		return block.Bytes(), nil
	})
}

type blockReader struct {
	cache            *BlockCache
	size, blockBytes int64
	load             func(n int64) ([]byte, error)
}

func (r *blockReader) ReadAt(p []byte, offset int64) (done int, _ error) {
	for done < len(p) {
		at := offset + int64(done)
		if at >= r.size {
			return done, io.EOF
		}
		block, err := r.block(at / r.blockBytes)
		if err != nil {
			return done, err
		}
		done += copy(p[done:], block[at%r.blockBytes:])
	}
	return done, nil
}

func (r *blockReader) block(n int64) ([]byte, error) {
	c, found := r.cache, cachedBlock{of: r, n: n}
	if at := slices.IndexFunc(c.blocks, func(b cachedBlock) bool { return b.of == r && b.n == n }); at >= 0 {
		found = c.blocks[at]
		c.blocks = slices.Delete(c.blocks, at, at+1)
	} else {
		data, err := r.load(n)
		if want := min(r.blockBytes, r.size-n*r.blockBytes); err == nil && int64(len(data)) != want {
			err = fmt.Errorf("%d of the %d bytes at %d have arrived", len(data), want, n*r.blockBytes)
		}
		if err != nil {
			return nil, err
		}
		found.data = data
	}
	c.blocks = append(slices.Delete(c.blocks, 0, max(0, len(c.blocks)+1-mostBlocks)), found)
	return found.data, nil
}
