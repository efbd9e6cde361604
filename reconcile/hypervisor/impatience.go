package hypervisor

import "context"

type impatienceKey struct{}

// Impatiently marks calls that should fail as soon as their pool may hang, because others wait for the caller. Other
// scans get their whole time limit while it is unclear whether a pool hangs or is only slow.
func Impatiently(ctx context.Context) context.Context {
	return context.WithValue(ctx, impatienceKey{}, true)
}

// IsImpatient reports whether ctx comes from Impatiently.
func IsImpatient(ctx context.Context) bool { return ctx.Value(impatienceKey{}) != nil }
