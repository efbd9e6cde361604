package convert

import (
	"crypto/sha256"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// ChunkCache is a state.ChunkCache of the chunks that requests brought last. It is safe for concurrent use, and a nil
// one keeps nothing.
type ChunkCache struct {
	limit int64 // bytes of each generation

	mu           sync.Mutex
	young, old   map[[sha256.Size]byte]*state.DecodedChunk
	bytesOfYoung int64
}

// NewChunkCache returns a cache that takes about limit bytes at most.
func NewChunkCache(limit int64) *ChunkCache { return &ChunkCache{limit: limit / 2} }

// Get returns a decoded chunk, or nil.
func (c *ChunkCache) Get(chunk state.Chunk) *state.DecodedChunk {
	if c == nil {
		return nil
	}
	key := sha256.Sum256(chunk.Data)
	c.mu.Lock()
	defer c.mu.Unlock()
	if known := c.young[key]; known != nil {
		return known
	}
	known := c.old[key]
	if known != nil {
		c.keep(key, known)
	}
	return known
}

// Put adds a decoded chunk.
func (c *ChunkCache) Put(chunk state.Chunk, decoded *state.DecodedChunk) {
	if c == nil {
		return
	}
	key := sha256.Sum256(chunk.Data)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.keep(key, decoded)
}

// keep adds a chunk to the young generation. When that is full, it replaces the old one.
func (c *ChunkCache) keep(key [sha256.Size]byte, d *state.DecodedChunk) {
	// These are generous sizes of an instance, of a struct or map in it, and of an element of a list.
	size := d.Expanded + 640*d.Count.Blocks + 128*d.Count.Objects + 16*d.Count.Values
	if size > c.limit {
		return
	}
	if c.young == nil || c.bytesOfYoung+size > c.limit {
		c.old, c.young, c.bytesOfYoung = c.young, map[[sha256.Size]byte]*state.DecodedChunk{}, 0
	}
	c.young[key] = d
	c.bytesOfYoung += size
}

func (c *ChunkCache) decode(chunks []state.Chunk) (*spec.Spec, error) {
	if c == nil {
		return state.DecodeSpec(chunks...)
	}
	return state.DecodeSpecCached(c, chunks...)
}
