package timed

import "context"

func (t timedHost) CheckStart(ctx context.Context, uuid string) error {
	_, err := callWithin(ctx, t, "CheckStart", t.call, func(ctx context.Context) (struct{}, error) {
		return struct{}{}, t.host.CheckStart(ctx, uuid)
	})
	return err
}
