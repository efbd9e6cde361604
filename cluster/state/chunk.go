package state

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash/fnv"
	"io"
	"reflect"
	"slices"

	"github.com/klauspost/compress/zstd"
)

// MaxChunk is the maximum size of a chunk in bytes. It keeps log entries from delaying heartbeats.
const MaxChunk = 256 << 10

// Sizes of chunks before compression. A chunk ends after an item whose key's hash ends in cutBits zero bits, so that a
// change in one part of a revision does not move the boundaries in other parts.
const (
	maxRawChunk = 240 << 10 // a longer run is cut anywhere: incompressible data stay below MaxChunk
	minRawChunk = 16 << 10
	cutBits     = 6
)

// maxDecoded bounds the decompressed size of one revision.
const maxDecoded = 1 << 30

func digestOf(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

// chunkWriter cuts a sequence of CBOR items into content-addressed chunks.
type chunkWriter struct {
	chunks []Chunk
	buf    []byte

	bytes      int  // written so far, before compression
	onlyCounts bool // no chunks are made

	compressed []byte // scratch space
}

// compressor and decompressor are shared, because building their tables costs more than encoding a small revision. They
// are created at program start so that their channels belong to no synctest bubble.
var (
	compressor = func() *zstd.Encoder {
		zw, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedDefault))
		if err != nil {
			panic(err) // the options are constant
		}
		zw.EncodeAll(nil, nil)
		return zw
	}()
	decompressor = func() *zstd.Decoder {
		zr, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxDecoded))
		if err != nil {
			panic(err) // the options are constant
		}
		return zr
	}()
)

// add writes a self-contained item, starting a new chunk if the current one is full.
func (w *chunkWriter) add(key string, item any) error {
	added, err := w.tryAdd(key, item)
	if err == nil && !added {
		_, err = w.tryAdd(key, item)
	}
	return err
}

// tryAdd writes an item that may depend on earlier items of the current chunk. If the item does not fit, tryAdd ends
// the chunk and does not add the item.
func (w *chunkWriter) tryAdd(key string, item any) (added bool, err error) {
	data, err := encoder.Marshal(item)
	if err != nil {
		return false, err
	}
	if !w.atChunkStart() && len(w.buf)+len(data) > maxRawChunk {
		w.flush()
		return false, nil
	}
	w.buf = append(w.buf, data...)
	for len(w.buf) > maxRawChunk {
		w.emit(w.buf[:maxRawChunk])
		w.buf = w.buf[maxRawChunk:]
	}
	if len(w.buf) >= minRawChunk && isChunkBoundary(key) {
		w.flush()
	}
	return true, nil
}

// atChunkStart reports whether the next item is the first of a chunk.
func (w *chunkWriter) atChunkStart() bool { return len(w.buf) == 0 }

func (w *chunkWriter) flush() {
	if !w.atChunkStart() {
		w.emit(w.buf)
		w.buf = w.buf[:0]
	}
}

func (w *chunkWriter) emit(raw []byte) {
	w.bytes += len(raw)
	if w.onlyCounts {
		return
	}
	// The compressor reserves room for the whole input, and a chunk may be kept for long.
	w.compressed = compressor.EncodeAll(raw, w.compressed[:0])
	data := bytes.Clone(w.compressed)
	w.chunks = append(w.chunks, Chunk{Digest: digestOf(data), Data: data})
}

func isChunkBoundary(key string) bool {
	h := fnv.New64a()
	_, _ = io.WriteString(h, key)
	sum := h.Sum64()
	return (sum^sum>>32)&(1<<cutBits-1) == 0
}

// digests returns the digests of chunks, in order.
func digests(chunks []Chunk) []string {
	names := make([]string, len(chunks))
	for i := range chunks {
		names[i] = chunks[i].Digest
	}
	return names
}

// decompress returns the content of the chunks in one piece, because a large item spans chunks. It allocates only for
// what has been decoded: the sizes that chunks claim may be a client's.
func decompress(chunks []Chunk) ([]byte, error) {
	parts := make([][]byte, len(chunks))
	total := 0
	for i := range chunks {
		raw, err := decompressor.DecodeAll(chunks[i].Data, nil)
		if err != nil {
			return nil, fmt.Errorf("chunk %.12s: %w: %v", chunks[i].Digest, ErrCorrupt, err)
		}
		if total += len(raw); total > maxDecoded {
			return nil, fmt.Errorf("chunks hold more than %d bytes: %w", maxDecoded, ErrCorrupt)
		}
		parts[i] = raw
	}
	if len(parts) == 1 {
		return parts[0], nil
	}
	return bytes.Join(parts, nil), nil
}

// EncodeOperations packs the operations of a plan into chunks for Approve.OperationChunks.
func EncodeOperations(ops []Operation) ([]Chunk, error) {
	var w chunkWriter
	for i := range ops {
		if err := w.add(ops[i].ID, &ops[i]); err != nil {
			return nil, err
		}
	}
	w.flush()
	return w.chunks, nil
}

// DecodeOperations reads what EncodeOperations wrote.
func DecodeOperations(chunks ...Chunk) ([]Operation, error) {
	data, err := decompress(chunks)
	if err != nil {
		return nil, err
	}
	// Operations are large, so their list is allocated once.
	count := 0
	for rest, ok := skipValue(data); ok; rest, ok = skipValue(rest) {
		count++
	}
	ops := slices.Grow([]Operation(nil), count)
	read := newValueReader(reflect.TypeFor[Operation]())
	for len(data) > 0 {
		ops = append(ops, Operation{})
		op := &ops[len(ops)-1]
		rest, ok := read(data, reflect.ValueOf(op).Elem())
		if !ok {
			*op = Operation{}
			if rest, err = decoder.UnmarshalFirst(data, op); err != nil {
				return nil, fmt.Errorf("operation %d: %w: %v", len(ops), ErrCorrupt, err)
			}
		}
		data = rest
	}
	return slices.Clip(ops), nil
}
