package cli

import "fmt"

// The exit codes.
const (
	ExitOK          = 0
	ExitFailure     = 1
	ExitChanges     = 2   // plan -detailed-exitcode
	ExitUnformatted = 3   // fmt -check
	ExitRemoved     = 4   // server: an operator took this member out; the service doesn't start it again
	ExitInterrupted = 130 // Ctrl-C
)

// ExitCode is an error that only carries an exit code: everything was said already.
type ExitCode int

func (e ExitCode) Error() string { return fmt.Sprintf("exit %d", int(e)) }
