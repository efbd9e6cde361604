package convert

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/validate"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/stack"
)

// EncodeSpec returns s in the form that requests carry, which is the record's own chunks. Its secrets must be sealed.
func EncodeSpec(s *spec.Spec) (*wire.Spec, error) {
	manifest, chunks, err := state.EncodeSpecWith(s, func(a, b func()) {
		var other sync.WaitGroup
		other.Go(a)
		b()
		other.Wait()
	})
	if err != nil {
		return nil, fmt.Errorf("encode spec: %w", err)
	}
	// A request has no manifest, so it repeats equal chunks.
	byDigest := make(map[string]wire.Chunk, len(chunks))
	for _, c := range chunks {
		byDigest[c.Digest] = wire.Chunk(c)
	}
	return &wire.Spec{Chunks: Each(manifest.Chunks, func(digest *string) wire.Chunk { return byDigest[*digest] })}, nil
}

// DecodeSpec is the inverse of EncodeSpec. It rejects anything that EncodeSpec never writes: no chunks, a chunk that
// doesn't match its digest, and blocks with a missing or duplicate address. Otherwise blocks lost in transit would
// count as removed.
func DecodeSpec(w *wire.Spec) (*spec.Spec, error) { return (*ChunkCache)(nil).DecodeSpec(w) }

// DecodeSpec is like the function of that name, and decodes only the chunks that the cache lacks.
func (c *ChunkCache) DecodeSpec(w *wire.Spec) (*spec.Spec, error) {
	if w == nil || len(w.Chunks) == 0 {
		return nil, errors.New("it has no chunks: even a spec without blocks has one")
	}
	for i := range w.Chunks {
		if sum := sha256.Sum256(w.Chunks[i].Data); hex.EncodeToString(sum[:]) != w.Chunks[i].Digest {
			return nil, fmt.Errorf("chunks[%d] is not what its digest says", i)
		}
	}
	s, err := c.decode(Each(w.Chunks, func(c *wire.Chunk) state.Chunk { return state.Chunk(*c) }))
	if unknown, ok := errors.AsType[*state.UnknownFieldError](err); ok {
		name := unknown.Place[strings.LastIndex(unknown.Place, ".")+1:]
		return nil, fmt.Errorf("there is no field %q%s",
			unknown.Place, validate.Suggest(name, unknown.Known))
	}
	if err != nil {
		return nil, err
	}
	if err := s.CheckRoutes(); err != nil {
		return nil, err
	}
	return s, checkAddresses(s)
}

// checkAddresses returns an error if a block's address is invalid or not unique.
func checkAddresses(s *spec.Spec) error {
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

// SpecInForce returns the spec that a request without one refers to. It is empty if nothing was ever applied.
func SpecInForce(st state.State) *spec.Spec {
	if st.Desired == nil || st.Desired.Spec == nil {
		return &spec.Spec{}
	}
	return st.Desired.Spec
}

// WholeWith returns the blocks of all stacks, with those of part's stack taken from part, which may be nil.
func WholeWith(st state.State, part *spec.Spec) *spec.Spec {
	if part == nil {
		return SpecInForce(st)
	}
	return stack.Replace(st.Whole(), part)
}

// Catalog returns the blocks that stacks share, or nil if nothing was ever applied.
func Catalog(st state.State) *spec.Spec {
	if st.Desired == nil {
		return nil
	}
	return stack.Catalog(st.Whole())
}

// ZoneNames maps the addresses of zones to the names that the wire types show.
func ZoneNames(s *spec.Spec) map[spec.Address]string {
	names := make(map[spec.Address]string, len(s.Zones))
	for i := range s.Zones {
		names[s.Zones[i].Address] = s.Zones[i].Name
	}
	return names
}
