package hostwork

import (
	"errors"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// A walk gives a mark to a disk that has none, without reading it at one instant. It sets the mark, and copies one
// stride after the other into a temporary file. Each is stored, or compared with what was stored before, and the pieces
// that differ are marked as changed. A piece is then stored as it was at some time since the mark, or it is marked. So
// one ordinary increment since that mark completes the copy.

const leastCompared = 1 << 30

// StrideFor returns how much data each stride of a walk takes, or 0 if the disk has too little or the pool no room. One that
// only compares sends nothing that it could have to repeat, so its strides are longer, and it starts fewer copiers.
func StrideFor(h hypervisor.Host, data int64, room Room, fills bool) int64 {
	stride := h.Stride(data)
	if !fills {
		stride = max(stride, leastCompared)
	}
	if stride = min(stride, room.Spare()/2); data >= 2*h.Stride(data) && stride >= h.Stride(0) {
		return stride
	}
	return 0
}

// CannotWalk reports whether an error means that the disk has to be copied whole.
func CannotWalk(err error) bool {
	return !hypervisor.IsUnanswered(err) && (errors.Is(err, hypervisor.ErrUnsupported) || errors.Is(err, hypervisor.ErrUnreadable))
}

// FindDifferences returns the slices of a range in which two sides differ. compare returns what differs in their
// checksums. It gets the pieces first, because a slice takes a host longer to open than to hash.
func FindDifferences(
	r hypervisor.Range, compare func(hypervisor.Summed) ([]hypervisor.Range, error),
) ([]hypervisor.Range, error) {
	pieces, err := compare(hypervisor.Summed{Range: r})
	if err != nil || len(pieces) == 0 {
		return nil, err
	}
	return compare(hypervisor.Summed{Range: r, Sliced: pieces})
}
