package state

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// Somebody who edits a spec sends nearly the same chunks with every plan, and nearly all of them hold instances. The
// functions of this file give the results of CountSpec and DecodeSpec, and read only the chunks that a cache lacks.
// Both leave a spec to the plain function unless each of its chunks can be read by itself.

// ChunkCache keeps decoded chunks. It must identify them by their data, not by a digest that a client claims.
type ChunkCache interface {
	Get(Chunk) *DecodedChunk // nil if it is unknown
	Put(Chunk, *DecodedChunk)
}

// DecodedChunk is a chunk that holds only instances. It is immutable.
type DecodedChunk struct {
	Expanded int64 // bytes
	Count    SpecCount

	items []decodedItem
}

// decodedItem is an instance as it is written: whole, with a relative line, or as a difference.
type decodedItem struct {
	whole *spec.Instance
	delta reflect.Value
	zero  []string
}

// CountSpecCached is CountSpec.
func CountSpecCached(chunks []Chunk, cache ChunkCache) SpecCount {
	var total SpecCount
	for i := range chunks {
		if known := cache.Get(chunks[i]); known != nil {
			total.add(known.Count)
			continue
		}
		data, err := decompress(chunks[i : i+1])
		count, alone := countItems(data)
		if err != nil || !alone {
			return CountSpec(chunks)
		}
		total.add(count)
	}
	return total
}

// DecodeSpecCached is DecodeSpec. The instances of the result share their maps and slices with the cache.
func DecodeSpecCached(cache ChunkCache, chunks ...Chunk) (*spec.Spec, error) {
	if s, ok := decodeByChunk(cache, chunks); ok {
		return s, nil
	}
	return DecodeSpec(chunks...)
}

func decodeByChunk(cache ChunkCache, chunks []Chunk) (_ *spec.Spec, ok bool) {
	d, layout, bodies := newSpecDecoder(), layoutOf[spec.Instance](), instanceBodies{}
	var decoded []*DecodedChunk
	var expanded int64
	for i := range chunks {
		part := cache.Get(chunks[i])
		if part == nil {
			data, err := decompress(chunks[i : i+1])
			if expanded += int64(len(data)); err != nil || expanded > maxDecoded {
				return nil, false
			}
			if first, _, _ := cutItem(data); first.Kind != kindInstance {
				if readItems(data, d.readers) != nil || len(d.spec.Instances) > 0 {
					return nil, false
				}
				continue
			}
			if part, err = decodeInstances(data, layout, bodies); err != nil {
				return nil, false
			}
			cache.Put(chunks[i], part)
		} else if expanded += part.Expanded; expanded > maxDecoded {
			return nil, false
		}
		decoded = append(decoded, part)
	}
	d.spec.Instances = joinInstances(d.spec.Instances, decoded, layout)
	return d.finish(), true
}

// decodeInstances decodes a chunk that has only instances, and begins with a whole one.
func decodeInstances(data []byte, layout *blockLayout, bodies instanceBodies) (*DecodedChunk, error) {
	count, alone := countItems(data)
	if !alone {
		return nil, fmt.Errorf("not a chunk of its own: %w", ErrCorrupt)
	}
	c := &DecodedChunk{Expanded: int64(len(data)), Count: count, items: make([]decodedItem, 0, count.Blocks)}
	return c, readItems(data, map[string]func(item) error{kindInstance: func(it item) (err error) {
		var next decodedItem
		if it.Whole != nil {
			next.whole = new(spec.Instance)
			err = bodies.decode(it.Whole, next.whole)
		} else {
			next.zero = it.Zero
			next.delta, err = layout.decodeDelta(it.Delta)
		}
		c.items = append(c.items, next)
		return err
	}})
}

// joinInstances is the equivalent of blockReader for decoded chunks.
func joinInstances(all []spec.Instance, chunks []*DecodedChunk, layout *blockLayout) []spec.Instance {
	n := 0
	for _, c := range chunks {
		n += len(c.items)
	}
	all = slices.Grow(all, n)
	var last spec.Source
	var base int
	for _, c := range chunks {
		for _, it := range c.items {
			if it.whole == nil {
				all = append(all, all[base])
				layout.patch(reflect.ValueOf(&all[len(all)-1]).Elem(), it.delta.Elem(), it.zero)
				continue
			}
			base, all = len(all), append(all, *it.whole)
			last = layout.makeLinesAbsolute(&all[base], last)
		}
	}
	return all
}
