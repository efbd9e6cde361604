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

func (t timedHost) AuthorizedKeys(ctx context.Context, uuid, user string) ([]string, error) {
	return callWithin(ctx, t, "AuthorizedKeys", t.call, func(ctx context.Context) ([]string, error) {
		return t.host.AuthorizedKeys(ctx, uuid, user)
	})
}

func (t timedHost) AuthorizeKeys(ctx context.Context, uuid, user string, lines []string) error {
	return t.do(ctx, "AuthorizeKeys", t.call, func(ctx context.Context) error {
		return t.host.AuthorizeKeys(ctx, uuid, user, lines)
	})
}

func (t timedHost) RevokeKeys(ctx context.Context, uuid, user string, lines []string) error {
	return t.do(ctx, "RevokeKeys", t.call, func(ctx context.Context) error {
		return t.host.RevokeKeys(ctx, uuid, user, lines)
	})
}

func (t timedHost) RewriteKeys(ctx context.Context, uuid, user string, lines []string) error {
	return t.do(ctx, "RewriteKeys", t.call, func(ctx context.Context) error {
		return t.host.RewriteKeys(ctx, uuid, user, lines)
	})
}

func (t timedHost) SetPassword(ctx context.Context, uuid, user, password string) error {
	return t.do(ctx, "SetPassword", t.call, func(ctx context.Context) error {
		return t.host.SetPassword(ctx, uuid, user, password)
	})
}
