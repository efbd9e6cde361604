package hypervisor

import "context"

type copyBandwidthKey struct{}

// WithCopyBandwidth limits the bytes a second that CopyDisk writes into a file. 0 means no limit. A copy to a device
// has none, because it is a mirror, which must overtake the guest's writes.
func WithCopyBandwidth(ctx context.Context, bytesPerSecond int64) context.Context {
	return context.WithValue(ctx, copyBandwidthKey{}, bytesPerSecond)
}

// CopyBandwidth returns the limit that WithCopyBandwidth has set, or 0.
func CopyBandwidth(ctx context.Context) int64 {
	limit, _ := ctx.Value(copyBandwidthKey{}).(int64)
	return limit
}
