package main

import (
	"context"

	"github.com/novaplan/novaplan/planner"
)

// GuestAddresses asks guests which addresses they have.
func (w *works) GuestAddresses(ctx context.Context) (told map[string][]planner.GuestAddress) {
	_ = w.during(ctx, func(ctx context.Context, s *seat) error {
		told = s.GuestAddresses(ctx)
		return nil
	})
	return told
}
