package main

import (
	"context"

	"github.com/novaplan/novaplan/planner"
)

// Trash lists what is in the trash.
func (w *works) Trash(ctx context.Context) (all []planner.Waste, err error) {
	err = w.reading(ctx, func(ctx context.Context, s *seat) error {
		all, err = s.Trash(ctx)
		return err
	})
	return all, err
}

// EmptyTrash deletes things in the trash now.
func (w *works) EmptyTrash(ctx context.Context, e planner.Emptying) (done planner.Emptied, err error) {
	err = w.callLeader(ctx, func(ctx context.Context, s *seat) error {
		done, err = s.EmptyTrash(ctx, e)
		return err
	})
	return done, err
}
