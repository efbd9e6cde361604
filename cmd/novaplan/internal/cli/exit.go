package cli

import "fmt"

// The exit codes.
const (
	ExitOK          = 0
	ExitFailure     = 1
	ExitChanges     = 2   // plan and status -detailed-exitcode
	ExitForced      = 2   // site shutdown: all guests are off, but some lost their power
	ExitUnformatted = 3   // fmt -check
	ExitRemoved     = 4   // server: this member was removed, and systemd must not restart it
	ExitInterrupted = 130 // Ctrl-C
)

// ExitCode is an error that only sets the exit code, because the reason was already printed.
type ExitCode int

func (e ExitCode) Error() string { return fmt.Sprintf("exit %d", int(e)) }
