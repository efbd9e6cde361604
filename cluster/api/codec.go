package api

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// EncodeSpec returns s in the form that requests carry: the record's own chunks. Its secrets must be
// sealed.
func EncodeSpec(s *spec.Spec) (*wire.Spec, error) {
	_, chunks, err := state.EncodeSpec(s)
	if err != nil {
		return nil, fmt.Errorf("encode spec: %w", err)
	}
	return &wire.Spec{Chunks: each(chunks, func(c *state.Chunk) wire.Chunk { return wire.Chunk(*c) })}, nil
}

// DecodeSpec is the inverse of EncodeSpec. It refuses what EncodeSpec never writes: no chunk at all, a chunk that isn't
// what its digest says, blocks without an address or with that of another one. Parts that got lost on the way would
// count as removed.
func DecodeSpec(w *wire.Spec) (*spec.Spec, error) {
	if w == nil || len(w.Chunks) == 0 {
		return nil, errors.New("it has no chunks: even a spec without blocks has one")
	}
	for i := range w.Chunks {
		c := &w.Chunks[i]
		if sum := sha256.Sum256(c.Data); hex.EncodeToString(sum[:]) != c.Digest {
			return nil, fmt.Errorf("chunks[%d] is not what its digest says", i)
		}
	}
	s, err := state.DecodeSpec(each(w.Chunks, func(c *wire.Chunk) state.Chunk { return state.Chunk(*c) })...)
	var unknown *state.UnknownFieldError
	if errors.As(err, &unknown) {
		name := unknown.Place[strings.LastIndex(unknown.Place, ".")+1:]
		return nil, fmt.Errorf("there is no field %q%s",
			unknown.Place, namedFields(unknown.Known).advice(name, unknown.Place))
	}
	if err != nil {
		return nil, err
	}
	return s, addressed(s)
}

// addressed returns an error when a block has no address of its own.
func addressed(s *spec.Spec) error {
	known := make(map[spec.Address]bool, len(s.Instances)+len(s.Hosts))
	for b := range s.Heads() {
		if _, err := spec.ParseAddress(string(b.Address)); err != nil {
			return fmt.Errorf("a block named %q: %w", b.Name, err)
		}
		if known[b.Address] {
			return fmt.Errorf("%s is there twice", b.Address)
		}
		known[b.Address] = true
	}
	return nil
}
