package platform

import (
	"errors"
	"fmt"
	"os/exec"
)

// RunTethered fails, because the command could outlive this process.
func RunTethered(*exec.Cmd) error { return fmt.Errorf("%w on Windows", errors.ErrUnsupported) }
