package disk

import (
	"context"
	"sync"
)

// flightGroup lets concurrent callers with the same key share one piece of work, as singleflight does. The work
// continues until it is done or every caller has stopped waiting.
type flightGroup[K comparable, V any] struct {
	mu      sync.Mutex
	running map[K]*flight[V]
}

// flight is one piece of work in progress.
type flight[V any] struct {
	cancel  context.CancelFunc
	done    chan struct{}
	value   V
	err     error
	waiting map[int]Progress
	nextID  int
}

// do returns the result of work, which runs once for all concurrent callers with the same key.
func (f *flightGroup[K, V]) do(
	ctx context.Context, key K, progress Progress, work func(context.Context, Progress) (V, error),
) (V, error) {
	fl, id := f.join(ctx, key, progress, work)
	defer f.leave(key, fl, id)
	select {
	case <-fl.done:
		return fl.value, fl.err
	case <-ctx.Done():
		var zero V
		return zero, ctx.Err()
	}
}

func (f *flightGroup[K, V]) join(
	ctx context.Context, key K, progress Progress, work func(context.Context, Progress) (V, error),
) (*flight[V], int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	fl := f.running[key]
	if fl == nil {
		fl = &flight[V]{done: make(chan struct{}), waiting: map[int]Progress{}}
		if f.running == nil {
			f.running = map[K]*flight[V]{}
		}
		f.running[key] = fl
		var own context.Context
		own, fl.cancel = context.WithCancel(context.WithoutCancel(ctx))
		go f.run(own, key, fl, work)
	}
	fl.nextID++
	fl.waiting[fl.nextID] = progress
	return fl, fl.nextID
}

func (f *flightGroup[K, V]) run(
	ctx context.Context, key K, fl *flight[V], work func(context.Context, Progress) (V, error),
) {
	defer fl.cancel()
	value, err := work(ctx, func(done, total int64) {
		f.mu.Lock()
		defer f.mu.Unlock()
		for _, p := range fl.waiting {
			p.report(done, total)
		}
	})
	f.mu.Lock()
	defer f.mu.Unlock()
	fl.value, fl.err = value, err
	f.forget(key, fl)
	close(fl.done)
}

// leave removes a waiter, and cancels the work if it was the last. A later caller starts the work again.
func (f *flightGroup[K, V]) leave(key K, fl *flight[V], id int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(fl.waiting, id)
	if len(fl.waiting) == 0 {
		fl.cancel()
		f.forget(key, fl)
	}
}

func (f *flightGroup[K, V]) forget(key K, fl *flight[V]) {
	if f.running[key] == fl {
		delete(f.running, key)
	}
}
