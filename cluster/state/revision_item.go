package state

import (
	"bytes"
	"fmt"
	"iter"

	"github.com/fxamacker/cbor/v2"

	"github.com/novaplan/novaplan/spec"
)

// itemOf is one element of an encoded revision. A block is written Whole, or as its difference from the last whole one:
// Delta has the fields that differ, and Zero names those that are empty again.
type itemOf[V any] struct {
	Kind  string   `json:"k"`
	Whole V        `json:"w,omitzero"`
	Delta V        `json:"d,omitzero"`
	Zero  []string `json:"z,omitempty"`
}

// item is an item whose block is not decoded yet.
type item = itemOf[cbor.RawMessage]

// items yields the items in data. It ends after the first error.
func items(data []byte) iter.Seq2[item, error] {
	return func(yield func(item, error) bool) {
		for len(data) > 0 {
			next, rest, err := cutItem(data)
			if !yield(next, err) || err != nil {
				return
			}
			data = rest
		}
	}
}

// cutItem cuts the first item off data. Instances are most of a revision, so their two usual forms are cut by hand:
// the library would walk each block twice and copy it.
func cutItem(data []byte) (item, []byte, error) {
	const kind = "\x61k\x68" + kindInstance
	if block, found := bytes.CutPrefix(data, []byte("\xa2"+kind+"\x61w")); found {
		if rest, ok := skipValue(block); ok {
			return item{Kind: kindInstance, Whole: block[:len(block)-len(rest)]}, rest, nil
		}
	}
	if block, found := bytes.CutPrefix(data, []byte("\xa2\x61d")); found {
		if rest, _ := skipValue(block); bytes.HasPrefix(rest, []byte(kind)) {
			return item{Kind: kindInstance, Delta: block[:len(block)-len(rest)]}, rest[len(kind):], nil
		}
	}
	var next item
	rest, err := decoder.UnmarshalFirst(data, &next)
	if err != nil {
		return item{}, nil, fmt.Errorf("%w: %v", ErrCorrupt, err)
	}
	return next, rest, nil
}

func countKind(data []byte, kind string) (n int) {
	for next := range items(data) {
		if next.Kind == kind {
			n++
		}
	}
	return n
}

// instanceBodies holds decoded instances by their encoding without address and name. Large fleets have few distinct
// bodies, and each is then decoded and kept in memory once.
type instanceBodies map[string]*spec.Instance

// maxInstanceBodies bounds the waste in a revision whose bodies all differ.
const maxInstanceBodies = 1024

func (b instanceBodies) decode(data []byte, in *spec.Instance) error {
	var scratch [1024]byte
	body, address, name := splitInstance(scratch[:0], data)
	if known := b[string(body)]; known != nil {
		*in = *known
		in.Address, in.Name = spec.Address(address), string(name)
		return nil
	}
	err := decode(data, in)
	if err == nil && body != nil && len(b) < maxInstanceBodies {
		b[string(body)] = new(*in)
	}
	return err
}

// splitInstance appends an encoded instance to dst without the values of its address and name. body is nil unless both
// are there as plain texts.
func splitInstance(dst, data []byte) (body, address, name []byte) {
	const addressKey, nameKey = "\x67address", "\x64name"
	major, fields, rest, ok := cutHead(data)
	if !ok || major != cborMap {
		return nil, nil, nil
	}
	for ; fields > 0 && ok; fields-- {
		before := data[:len(data)-len(rest)]
		switch {
		case bytes.HasPrefix(rest, []byte(nameKey)):
			dst = append(append(dst, before...), nameKey...)
			name, rest = cutText(rest, nameKey)
			data = rest
		case bytes.HasPrefix(rest, []byte(addressKey)) && name != nil: // the shorter key is sorted first
			if address, rest = cutText(rest, addressKey); address == nil {
				return nil, nil, nil
			}
			return append(append(append(dst, before...), addressKey...), rest...), address, name
		default:
			rest, _ = skipValue(rest)
			rest, ok = skipValue(rest)
		}
	}
	return nil, nil, nil
}
