package timed

import (
	"context"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func (t timedHost) ProbeGuest(ctx context.Context, uuid string, p hypervisor.Probe) (string, error) {
	return callWithin(ctx, t, "ProbeGuest", t.call, func(ctx context.Context) (string, error) {
		return t.host.ProbeGuest(ctx, uuid, p)
	})
}

func (t timedHost) ConsoleLogSize(ctx context.Context, uuid string) (int64, error) {
	return callWithin(ctx, t, "ConsoleLogSize", t.call, func(ctx context.Context) (int64, error) {
		return t.host.ConsoleLogSize(ctx, uuid)
	})
}
