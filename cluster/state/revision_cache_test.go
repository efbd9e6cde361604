package state

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/novaplan/novaplan/spec"
)

// countingCache is a ChunkCache without a limit.
type countingCache struct {
	known map[string]*DecodedChunk
	puts  int
}

func (c *countingCache) Get(chunk Chunk) *DecodedChunk { return c.known[string(chunk.Data)] }

func (c *countingCache) Put(chunk Chunk, d *DecodedChunk) {
	c.known[string(chunk.Data)] = d
	c.puts++
}

// check compares the cached functions with the plain ones, and returns how many chunks were new to the cache.
func (c *countingCache) check(t *testing.T, name string, chunks []Chunk) int {
	t.Helper()
	before := c.puts
	want, wantErr := DecodeSpec(chunks...)
	for range 2 {
		if got, want := CountSpecCached(chunks, c), CountSpec(chunks); got != want {
			t.Errorf("%s: counted %+v, want %+v", name, got, want)
		}
		got, err := DecodeSpecCached(c, chunks...)
		if fmt.Sprint(err) != fmt.Sprint(wantErr) || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: another spec, or %v instead of %v", name, err, wantErr)
		}
	}
	return c.puts - before
}

func TestCachedDecodingFollowsEdits(t *testing.T) {
	cache := &countingCache{known: map[string]*DecodedChunk{}}
	s := largeSpec(3000)
	for i := range s.Instances[:1500] { // Half of them get blocks of their own.
		s.Instances[i].Address = spec.Address(fmt.Sprint("instance.own", i))
		s.Instances[i].Source.Line += 7 * i
	}
	_, chunks := encoded(t, s)
	all := cache.check(t, "first", chunks)
	s.Instances[700].State = spec.Stopped
	for i := range s.Instances[701:] {
		s.Instances[701+i].Source.Line++
	}
	_, chunks = encoded(t, s)
	if n := cache.check(t, "an inserted line", chunks); n == 0 || n > 2 || all < 10 {
		t.Errorf("%d of %d chunks were decoded again", n, all)
	}
	slices.Reverse(chunks)
	cache.check(t, "in another order", chunks)
}

// TestCachedDecodingOfOddChunks cuts a spec anywhere, so that items span chunks and chunks begin with differences.
func TestCachedDecodingOfOddChunks(t *testing.T) {
	cache := &countingCache{known: map[string]*DecodedChunk{}}
	s := largeSpec(3)
	s.Hosts = nil
	_, chunks := encoded(t, s)
	data, _ := decompress(chunks)
	instances, _ := decompress(chunks[len(chunks)-1:])
	first := len(data) - len(instances)
	want, _ := DecodeSpec(chunks...)
	for cut := first; cut < len(data); cut++ {
		var w chunkWriter
		w.emit(data[:first])
		w.emit(data[first:cut])
		w.emit(data[cut:])
		cache.check(t, fmt.Sprint("cut at ", cut), w.chunks)
		if got, ok := decodeChunkwise(w.chunks, cut%7); ok && !reflect.DeepEqual(got, want) || !ok && cut == first {
			t.Errorf("cut at %d and read chunk by chunk: %+v", cut, got)
		}
		cache.check(t, fmt.Sprint("ended at ", cut), w.chunks[:2])
	}
	var w chunkWriter
	w.emit(data)
	cache.check(t, "in one chunk", w.chunks)
	cache.check(t, "damaged", append(chunks, Chunk{Data: []byte("no zstd")}))
}
