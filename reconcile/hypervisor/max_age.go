package hypervisor

import (
	"context"
	"time"
)

type maxAgeKey struct{}

// WithMaxAge lets a driver answer from its cache, like the HTTP directive of that name. Without it every read asks the
// host, so whatever starts a guest or deletes its data must not use it. It concerns these calls:
//
//   - HostInfo, HostLoad and SurveyNetworks may repeat an answer that came over the same connection.
//   - ListDomains always asks which domains exist and in which state. It may reuse a domain's definition, unless an
//     event or the domain's statistics show a change.
//   - GetVolume always asks whether the file exists, but may report the format and backing file of an earlier scan.
//   - PeekPool may report an earlier scan of a pool with many backups, if it can still open one of them.
func WithMaxAge(ctx context.Context, age time.Duration) context.Context {
	return context.WithValue(ctx, maxAgeKey{}, age)
}

// MaxAge returns the age that WithMaxAge has set, or 0.
func MaxAge(ctx context.Context) time.Duration {
	age, _ := ctx.Value(maxAgeKey{}).(time.Duration)
	return age
}
