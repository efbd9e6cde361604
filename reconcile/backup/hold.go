package backup

import (
	"context"
	"encoding/json"
	"errors"
	"io"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
)

// HoldFile returns the name of the file that says that a backup is held, to a record that has lost that.
func HoldFile(id string) string { return prefix + id + ".hold" }

// WriteHold stores or replaces the hold of a backup.
func WriteHold(ctx context.Context, s Store, id string, hold *state.BackupHold) error {
	_ = s.Delete(ctx, HoldFile(id)) // A bucket that denies this may still let the file be replaced.
	return s.Put(ctx, HoldFile(id), func(w io.Writer) error { return json.NewEncoder(w).Encode(hold) })
}

// ReadHold reads a HoldFile that exists. A damaged one is a hold all the same.
func ReadHold(ctx context.Context, s Store, id string) (*state.BackupHold, error) {
	const longest = 8 << 10
	var hold state.BackupHold
	err := pipe(func(w io.Writer) error { return s.Get(ctx, HoldFile(id), &headWriter{w, longest}) }, func(r io.Reader) error {
		text, err := io.ReadAll(r)
		_ = json.Unmarshal(text, &hold)
		return err
	})
	if err != nil && !errors.Is(err, ErrDamaged) {
		return nil, err
	}
	hold.Note, hold.By = phrase.Truncate(hold.Note, state.MaxHoldNote), phrase.Truncate(hold.By, state.MaxHoldNote)
	return &hold, nil
}
