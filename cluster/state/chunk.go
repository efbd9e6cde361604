package state

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"slices"

	"github.com/klauspost/compress/zstd"
)

// MaxChunk is the most bytes of one chunk, so that no log entry delays heartbeats.
const MaxChunk = 256 << 10

// Sizes of chunks before compression. A chunk ends after a record whose key's hash ends in cutBits zero
// bits, so that a change inside one part of a revision moves no boundary elsewhere.
const (
	rawChunk    = 240 << 10 // a longer run is cut anywhere: incompressible data stay below MaxChunk
	minRawChunk = 16 << 10
	cutBits     = 6
)

// maxDecoded bounds what the chunks of one revision may grow to.
const maxDecoded = 1 << 30

func digestOf(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

// chunkWriter cuts a sequence of CBOR records into content-addressed chunks.
type chunkWriter struct {
	chunks []Chunk
	buf    []byte

	// Both are scratch space.
	encoded    bytes.Buffer
	compressed []byte
}

// compressor and decompressor serve everybody: the tables of a new one cost more than a small revision does. They are
// ready when the program starts, so that the channels in them belong to no test's bubble.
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

// add writes a record that depends on no other one: into a new chunk, when this one is full.
func (w *chunkWriter) add(key string, record any) error {
	added, err := w.addInside(key, record)
	if err == nil && !added {
		_, err = w.addInside(key, record)
	}
	return err
}

// addInside writes a record that may depend on what is in the chunk already. When that is full, it ends there and the
// record isn't added.
func (w *chunkWriter) addInside(key string, record any) (added bool, err error) {
	w.encoded.Reset()
	if err := encoder.MarshalToBuffer(record, &w.encoded); err != nil {
		return false, err
	}
	data := w.encoded.Bytes()
	if !w.begins() && len(w.buf)+len(data) > rawChunk {
		w.flush()
		return false, nil
	}
	w.buf = append(w.buf, data...)
	for len(w.buf) > rawChunk {
		w.emit(w.buf[:rawChunk])
		w.buf = w.buf[rawChunk:]
	}
	if len(w.buf) >= minRawChunk && boundary(key) {
		w.flush()
	}
	return true, nil
}

// begins reports whether the next record is the first of a chunk.
func (w *chunkWriter) begins() bool { return len(w.buf) == 0 }

func (w *chunkWriter) flush() {
	if !w.begins() {
		w.emit(w.buf)
		w.buf = w.buf[:0]
	}
}

func (w *chunkWriter) emit(raw []byte) {
	// The compressor reserves room for the whole input, and a chunk may be kept for long.
	w.compressed = compressor.EncodeAll(raw, w.compressed[:0])
	data := bytes.Clone(w.compressed)
	w.chunks = append(w.chunks, Chunk{Digest: digestOf(data), Data: data})
}

func boundary(key string) bool {
	h := fnv.New64a()
	_, _ = io.WriteString(h, key)
	sum := h.Sum64()
	return (sum^sum>>32)&(1<<cutBits-1) == 0
}

// digests lists chunks by name, in order.
func digests(chunks []Chunk) []string {
	names := make([]string, len(chunks))
	for i := range chunks {
		names[i] = chunks[i].Digest
	}
	return names
}

// decompress returns the content of each chunk.
func decompress(chunks []Chunk) ([][]byte, error) {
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
	return parts, nil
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
	parts, err := decompress(chunks)
	if err != nil {
		return nil, err
	}
	// Operations are large, so their list is allocated once. One that spans chunks only makes the count wrong.
	readers, count := make([]io.Reader, len(parts)), 0
	for i, part := range parts {
		readers[i] = bytes.NewReader(part)
		for rest, ok := skipValue(part); ok; rest, ok = skipValue(rest) {
			count++
		}
	}
	d := decoder.NewDecoder(io.MultiReader(readers...))
	ops := slices.Grow([]Operation(nil), count)
	var op Operation
	for {
		op = Operation{}
		err := d.Decode(&op)
		if errors.Is(err, io.EOF) {
			return slices.Clip(ops), nil
		}
		if err != nil {
			return nil, fmt.Errorf("operation %d: %w: %v", len(ops)+1, ErrCorrupt, err)
		}
		ops = append(ops, op)
	}
}
