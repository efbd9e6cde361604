package roll

import (
	"bufio"
	"errors"
	"io"
	"os/exec"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/platform"
)

// runCommand runs the operator's command for a host, and passes each line of its output to show. The host is named
// only in the environment, never in the text of the command.
func (d *driver) runCommand(h wire.RollHost, show func(line string)) error {
	output, input := io.Pipe()
	cmd := platform.Shell(d.opts.Command, d.locked)
	cmd.Env = append(slices.Clip(d.c.Env), "HOST="+h.Name, "HOST_ADDRESS="+addressOf(h.URI), "HOST_URI="+h.URI)
	cmd.Stdout, cmd.Stderr = input, input
	cmd.WaitDelay = 5 * time.Second // A process in the background, such as ssh's master, may keep the output open.
	show("$ " + d.opts.Command)
	var reading sync.WaitGroup
	reading.Go(func() {
		for lines := bufio.NewReader(output); ; {
			line, _, err := lines.ReadLine()
			if err != nil {
				return
			}
			show(string(line))
		}
	})
	err := cmd.Run()
	_ = input.Close() // Closing a pipe never fails.
	reading.Wait()
	if errors.Is(err, exec.ErrWaitDelay) {
		return nil
	}
	return err
}

// mayBeCutOff reports whether a command ended as one does whose host goes down: ssh exits with 255 when it loses its
// connection, and a shell with 128 plus the signal that ended its program.
func mayBeCutOff(err error) bool {
	exit, ok := errors.AsType[*exec.ExitError](err)
	return ok && (exit.ExitCode() > 128 || exit.ExitCode() < 0)
}
