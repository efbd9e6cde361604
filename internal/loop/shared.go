package loop

import (
	"cmp"
	"context"
	"sync"
)

// Shared lets simultaneous callers share one run of a function. Each gets a result that was begun after its call, so it
// sees what the caller has done before. The zero value is ready to use.
type Shared[T any] struct {
	mu      sync.Mutex
	running chan struct{} // nil unless a run is under way; closed at its end
	next    *sharedResult[T]
}

type sharedResult[T any] struct {
	value        T
	ok, hasEnded bool
}

// Do returns the result of the next run, for which it may call f itself. An error is not shared, because it may be the
// end of one caller's context.
func (s *Shared[T]) Do(ctx context.Context, f func() (T, error)) (value T, err error) {
	var awaited *sharedResult[T]
	for s.mu.Lock(); s.running != nil; s.mu.Lock() {
		if s.next == nil {
			s.next = new(sharedResult[T])
		}
		if awaited == nil || awaited.hasEnded {
			awaited = s.next
		}
		running := s.running
		s.mu.Unlock()
		select {
		case <-running:
		case <-ctx.Done():
			return value, ctx.Err()
		}
		s.mu.Lock()
		result := *awaited
		s.mu.Unlock()
		if result.ok {
			return result.value, nil
		}
	}
	result, ended := cmp.Or(s.next, new(sharedResult[T])), make(chan struct{})
	s.running, s.next = ended, nil
	s.mu.Unlock()
	isDone := false // f may panic.
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		*result, s.running = sharedResult[T]{value, isDone, true}, nil
		close(ended)
	}()
	value, err = f()
	isDone = err == nil
	return value, err
}
