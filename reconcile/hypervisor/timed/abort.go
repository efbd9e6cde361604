package timed

import (
	"context"
	"errors"
	"fmt"
)

// abortKey is the key of an abort in a context.
type abortKey struct{}

type abort struct {
	requested <-chan struct{}
	cause     error
}

// WithAbort returns a context in which copies are interrupted once requested is closed. Their errors then wrap cause.
// Other calls are never interrupted, because that would leave their outcome unknown. requested may be nil.
func WithAbort(ctx context.Context, requested <-chan struct{}, cause error) context.Context {
	return context.WithValue(ctx, abortKey{}, abort{requested, cause})
}

// UntilAborted calls work with a context that is cancelled by the abort of ctx, if WithAbort gave it one. The context
// of work doesn't carry the abort, because several operations may share the work.
func UntilAborted[T any](ctx context.Context, work func(context.Context) (T, error)) (T, error) {
	a, _ := ctx.Value(abortKey{}).(abort)
	if a.requested == nil {
		return work(ctx)
	}
	ctx, cancel := context.WithCancelCause(context.WithValue(ctx, abortKey{}, nil))
	defer cancel(nil)
	go func() {
		select {
		case <-a.requested:
			cancel(a.cause)
		case <-ctx.Done():
		}
	}()
	result, err := work(ctx)
	if err != nil && errors.Is(context.Cause(ctx), a.cause) {
		err = fmt.Errorf("%w: %w", a.cause, err)
	}
	return result, err
}

// doCopy is doUnbounded for a call that an abort interrupts.
func (t timedHost) doCopy(ctx context.Context, name string, f func(context.Context) error) error {
	_, err := UntilAborted(ctx, func(ctx context.Context) (struct{}, error) {
		return struct{}{}, t.doUnbounded(name, func() error { return f(ctx) })
	})
	return err
}
