//go:build !linux

package platform

import (
	"context"
	"os"
	"os/exec"
)

// Self returns a command that runs this program.
func Self(ctx context.Context, args ...string) *exec.Cmd {
	path, err := os.Executable()
	child := exec.CommandContext(ctx, path, args...)
	if err != nil {
		child.Err = err
	}
	return child
}
