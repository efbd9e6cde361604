package api

import (
	"context"
	"errors"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
)

// What the parts of a request are taken to cost, in bytes of live memory at the request's peak. The length of a body
// says little: a spec of 100,000 instances travels in a megabyte, and takes hundreds of them to plan.
const (
	costOfBodyByte    = 4       // as received, in one piece, decoded, and in the answer
	costOfBodyValue   = 256     // of JSON, however short it is
	costOfSpecByte    = 4       // after decompression
	costOfBlock       = 3 << 10 // its placement, operations and place in the answer
	costOfObject      = 1 << 10 // in a block, such as a NIC
	costOfValue       = 32      // in a block
	costOfRecorded    = 8 << 10 // an instance or host of the record: looked at, compared and listed
	costOfOperation   = 1 << 10 // in a list of them
	costOfArchiveByte = 64      // archives are compressed
)

// reserveWork reserves memory for work whose size is up to the record, and waits for the turn to do it. Such work is
// never too large, or a fleet could outgrow its own status. At worst only small requests run beside it.
func reserveWork(ctx context.Context, bytes int64) error {
	r := callOf(ctx).reserved
	if r == nil {
		return nil
	}
	most := max(0, r.share.limit/4*3-r.held)
	if err := r.grow(min(bytes, most)); err != nil {
		return err
	}
	return r.awaitTurn(ctx)
}

// costOfFleet is the cost of planning or listing what the record has.
func costOfFleet(st state.State) int64 {
	s := inForce(st)
	return int64(max(st.Instances.Len()+st.Hosts.Len(), len(s.Instances)+len(s.Hosts))) * costOfRecorded
}

// reservePlan reserves what it takes to decode a spec and to compare it with the record, before either is done. A nil
// spec stands for one that the record has.
func (h *Handler) reservePlan(ctx context.Context, s *wire.Spec) error {
	r := callOf(ctx).reserved
	if r == nil {
		return nil
	}
	before := r.held
	if s != nil {
		chunks := each(s.Chunks, func(c *wire.Chunk) state.Chunk { return state.Chunk(*c) })
		if err := r.growForSpec(ctx, chunks); err != nil {
			return err
		}
	}
	// Spec and record are mostly about the same instances, so the larger of them counts.
	return reserveWork(ctx, max(0, costOfFleet(h.Planner.State())-(r.held-before)))
}

// growForSpec measures a spec in steps, each of which is paid for by the one before.
func (r *reservation) growForSpec(ctx context.Context, chunks []state.Chunk) error {
	for size, err := range state.ExpandedSizes(chunks) {
		if errors.Is(err, state.ErrChunkTooLarge) {
			return &wire.Error{Code: CodeTooLarge, Message: "body.spec: " + err.Error()}
		}
		if err != nil {
			return nil // decoding stops at the same chunk, and says what is wrong with it
		}
		if err := r.grow(size * costOfSpecByte); err != nil {
			return err
		}
		if err := r.awaitTurn(ctx); err != nil {
			return err
		}
	}
	count := state.CountSpec(chunks)
	return r.grow(count.Blocks*costOfBlock + count.Objects*costOfObject + count.Values*costOfValue)
}
