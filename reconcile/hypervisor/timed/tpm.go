package timed

import "context"

func (t timedHost) ReadTPM(ctx context.Context, uuid, version string) ([]byte, error) {
	return callWithin(ctx, t, "ReadTPM", t.call, func(ctx context.Context) ([]byte, error) {
		return t.host.ReadTPM(ctx, uuid, version)
	})
}

func (t timedHost) SwapTPM(ctx context.Context, uuid, version string, old, next []byte) error {
	return t.do(ctx, "SwapTPM", t.call, func(ctx context.Context) error {
		return t.host.SwapTPM(ctx, uuid, version, old, next)
	})
}

func (t timedHost) ReadVariables(ctx context.Context, file string) ([]byte, error) {
	return callWithin(ctx, t, "ReadVariables", t.slow, func(ctx context.Context) ([]byte, error) {
		return t.host.ReadVariables(ctx, file)
	})
}

func (t timedHost) FenceVariables(ctx context.Context, file string) error {
	return t.do(ctx, "FenceVariables", t.call, func(ctx context.Context) error {
		return t.host.FenceVariables(ctx, file)
	})
}
