package loop

import (
	"context"
	"sync"
	"sync/atomic"
)

// Shared lets simultaneous callers share one run of a function. Each gets a result that was begun after its call, so it
// sees what the caller has done before. The zero value is ready to use.
type Shared[T any] struct {
	once  sync.Once
	turn  chan struct{} // guards last and value
	begun atomic.Uint64 // counts the runs
	last  uint64        // the run that has returned value
	value T
}

// Do returns the result of the next run, for which it may call f itself. An error is not shared, because it may be the
// end of one caller's context.
func (s *Shared[T]) Do(ctx context.Context, f func() (T, error)) (value T, err error) {
	s.once.Do(func() { s.turn = make(chan struct{}, 1) })
	before := s.begun.Load()
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return value, ctx.Err()
	}
	if s.last > before {
		return s.value, nil
	}
	run := s.begun.Add(1)
	if value, err = f(); err == nil {
		s.last, s.value = run, value
	}
	return value, err
}
