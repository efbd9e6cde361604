package main

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/api"
	"github.com/novaplan/novaplan/cluster/api/wire"
)

func emptySeat() *seat {
	s := new(seat)
	s.life, s.end = context.WithCancelCause(context.Background())
	return s
}

// untilLost is a call that goes on until its seat is lost; on the last seat it succeeds.
func untilLost(last *seat, on *[]*seat) func(context.Context, *seat) error {
	return func(ctx context.Context, s *seat) error {
		*on = append(*on, s)
		if s == last {
			return nil
		}
		<-ctx.Done()
		return ctx.Err()
	}
}

// TestReadingGoesOnWithTheNextSeat loses the seat in the middle of a look, and for a moment there is none.
func TestReadingGoesOnWithTheNextSeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &works{seats: newSeats()}
		first, last := emptySeat(), emptySeat()
		w.seats.put(first)
		go func() {
			time.Sleep(time.Second)
			w.seats.put(nil)
			time.Sleep(time.Second)
			w.seats.put(last)
		}()
		var on []*seat
		if err := w.reading(t.Context(), untilLost(last, &on)); err != nil {
			t.Error(err)
		}
		if len(on) != 2 || on[0] != first || on[1] != last {
			t.Errorf("it was made on %v, want on %p and %p", on, first, last)
		}
	})
}

// TestReadingEnds where there is no other seat, and what is no reading is never made twice.
func TestReadingEnds(t *testing.T) {
	for name, call := range map[string]func(context.Context, *works, func(context.Context, *seat) error) error{
		"no other seat": func(ctx context.Context, w *works, c func(context.Context, *seat) error) error {
			return w.reading(ctx, c)
		},
		"no reading": func(ctx context.Context, w *works, c func(context.Context, *seat) error) error {
			return w.during(ctx, c)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := &works{seats: newSeats()}
				w.seats.put(emptySeat())
				go func() {
					time.Sleep(time.Second)
					w.seats.put(nil)
				}()
				var on []*seat
				err := call(t.Context(), w, untilLost(nil, &on))
				var why *wire.Error
				if !errors.As(err, &why) || why.Code != api.CodeNoLeader || why.Message != errSeat.Error() {
					t.Errorf("error %v, want one that says %q", err, errSeat)
				}
				if len(on) != 1 {
					t.Errorf("it was made %d times", len(on))
				}
			})
		})
	}
	mistake := errors.New("a mistake")
	w := &works{seats: newSeats()}
	w.seats.put(emptySeat())
	if err := w.reading(t.Context(), func(context.Context, *seat) error { return mistake }); !errors.Is(err, mistake) {
		t.Errorf("error %v, want %v", err, mistake)
	}
}
