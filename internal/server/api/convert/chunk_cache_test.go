package convert

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
)

func TestChunkCacheIsBoundedAndIgnoresDigests(t *testing.T) {
	cache := NewChunkCache(1000)
	chunk := func(i int) state.Chunk { return state.Chunk{Digest: "the same", Data: []byte{byte(i)}} }
	used := &state.DecodedChunk{Expanded: 100}
	cache.Put(chunk(0), used)
	for i := 1; i < 50; i++ {
		if cache.Get(chunk(i)) != nil {
			t.Fatalf("chunk %d is known before it was put", i)
		}
		cache.Put(chunk(i), &state.DecodedChunk{Expanded: 100})
		if cache.Get(chunk(0)) != used {
			t.Fatalf("a chunk in use is gone after %d others", i)
		}
		if n := len(cache.young) + len(cache.old); n > 10 {
			t.Fatalf("%d chunks are kept", n)
		}
	}
	if cache.Put(chunk(99), &state.DecodedChunk{Expanded: 501}); cache.Get(chunk(99)) != nil {
		t.Error("a chunk beyond the limit is kept")
	}
}
