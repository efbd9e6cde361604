package state

import "io"

// RestoredLazily decodes the whole snapshot at once.
//
// Deprecated: Use RestoredWith.
func RestoredLazily(r io.Reader, _ func() io.Reader, runBoth func(a, b func()), _ func(func()) func()) (State, error) {
	return RestoredWith(r, runBoth)
}

// LateError returns nil.
//
// Deprecated: The function that restores a State reports every error.
func (st State) LateError() error { return nil }

// CommandEncoder encodes log entries.
//
// Deprecated: Use EncodeCommand.
type CommandEncoder struct{}

// Encode calls EncodeCommand.
func (*CommandEncoder) Encode(e Entry) ([]byte, error) { return EncodeCommand(e) }
