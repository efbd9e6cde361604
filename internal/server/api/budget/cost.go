package budget

import (
	"context"
	"errors"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/spec"
)

// Estimated costs of the parts of a request, in bytes of live memory at the request's peak. The length of a body is a
// poor guide: a spec of 100,000 instances travels in a megabyte and takes hundreds of megabytes to plan.
const (
	CostOfBodyByte    = 4       // held as received, joined, decoded, and in the response
	CostOfUploadByte  = 2       // of a form or an archive: in a growing buffer, then as a string
	CostOfBodyValue   = 256     // a JSON value, however short
	costOfSpecByte    = 4       // after decompression
	costOfBlock       = 3 << 10 // a block's placement, operations and share of the response
	costOfObject      = 1 << 10 // an object in a block, such as a NIC
	costOfValue       = 32      // a value in a block
	costOfRecorded    = 8 << 10 // a recorded instance or host: observed, compared and listed
	CostOfOperation   = 1 << 10 // an entry in a list of operations
	CostOfRow         = 512     // a host or instance in an overview, or an event in a search
	CostOfArchiveByte = 64      // archives are compressed
)

// GrowForWork reserves memory for work whose size depends on the record, and waits for a turn. Such work is never
// refused as too large, or a fleet could outgrow its own status. At worst only small requests can run at the same time.
func (r *Reservation) GrowForWork(ctx context.Context, bytes int64) error {
	if r == nil {
		return nil
	}
	limit := max(0, r.limit()/4*3-r.held)
	if err := r.Grow(min(bytes, limit)); err != nil {
		return err
	}
	return r.AwaitTurn(ctx)
}

// costOfFleet estimates the cost of planning or listing the recorded fleet.
func costOfFleet(st state.State) int64 {
	s := convert.SpecInForce(st)
	return int64(max(st.Instances.Len()+st.Hosts.Len(), len(s.Instances)+len(s.Hosts))) * costOfRecorded
}

// GrowForPlan reserves the memory for decoding a spec and comparing it with the record, before either is done. A nil
// spec stands for one that is stored in the record. known may be nil.
func (r *Reservation) GrowForPlan(ctx context.Context, st state.State, s *wire.Spec, known *convert.ChunkCache) error {
	if r == nil {
		return nil
	}
	// A spec's size says little about the time for planning it, so even the small plans of a stack take turns.
	if r.caller.Tenant != "" && (s != nil || costOfFleet(st) >= smallFleet) {
		if err := r.awaitOwnRequests(ctx); err != nil {
			return err
		}
	}
	before := r.held
	if s != nil {
		chunks := convert.Each(s.Chunks, func(c *wire.Chunk) state.Chunk { return state.Chunk(*c) })
		if err := r.growForSpec(ctx, chunks, known); err != nil {
			return err
		}
	}
	// Spec and record are mostly about the same instances, so the larger of them counts.
	return r.GrowForWork(ctx, max(0, costOfFleet(st)-(r.held-before)))
}

// CostOfInstances estimates the cost of planning count instances like the last one of a block in s, which may be nil.
func CostOfInstances(s *spec.Spec, block spec.Address, count int) int64 {
	if s == nil || count == 0 {
		return 0
	}
	size := state.SpecCount{Objects: 1}
	for _, in := range slices.Backward(s.Instances) {
		if in.Address.Block() != block {
			continue
		}
		in.UserData, in.AdminPass = spec.Secret{}, spec.Secret{} // A plan never copies them.
		if _, chunks, err := state.EncodeSpec(&spec.Spec{Instances: []spec.Instance{in}}); err == nil {
			size = state.CountSpec(chunks)
		}
		break
	}
	return int64(count) * (costOfBlock + size.Objects*costOfObject + size.Values*costOfValue)
}

// growForSpec measures a spec in stages. Each stage reserves the memory that the next one needs.
func (r *Reservation) growForSpec(ctx context.Context, chunks []state.Chunk, known *convert.ChunkCache) error {
	for size, err := range state.ExpandedSizes(chunks, known) {
		if errors.Is(err, state.ErrChunkTooLarge) {
			return &wire.Error{Code: wire.CodeTooLarge, Message: "body.spec: " + err.Error()}
		}
		if err != nil {
			return nil // decoding fails at the same chunk and reports the error
		}
		if err := r.Grow(size * costOfSpecByte); err != nil {
			return err
		}
		if err := r.AwaitTurn(ctx); err != nil {
			return err
		}
	}
	count := state.CountSpecCached(chunks, known)
	return r.Grow(count.Blocks*costOfBlock + count.Objects*costOfObject + count.Values*costOfValue)
}
