package timed

import (
	"context"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func (t timedHost) ReadCredentials(ctx context.Context) (hypervisor.Credentials, error) {
	return callWithin(ctx, t, "ReadCredentials", t.call, t.host.ReadCredentials)
}

func (t timedHost) WriteCredentials(ctx context.Context, c hypervisor.Credentials) error {
	return t.do(ctx, "WriteCredentials", t.call, func(ctx context.Context) error {
		return t.host.WriteCredentials(ctx, c)
	})
}

func (t timedHost) DeleteCredentials(ctx context.Context) error {
	return t.do(ctx, "DeleteCredentials", t.call, t.host.DeleteCredentials)
}
