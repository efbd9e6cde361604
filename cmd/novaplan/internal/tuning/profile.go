package tuning

import (
	"errors"
	"fmt"
	"os"
	"runtime/pprof"
)

// envCPUProfile names the file that a command writes its CPU profile to.
const envCPUProfile = "NOVAPLAN_CPU_PROFILE"

// StartProfile starts a CPU profile if the environment asks for one. The file is complete once stop has returned.
func StartProfile() (stop func() error, err error) {
	path := os.Getenv(envCPUProfile)
	if path == "" {
		return func() error { return nil }, nil
	}
	_ = os.Unsetenv(envCPUProfile) // A child process would overwrite the file.
	file, err := os.Create(path)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", envCPUProfile, err)
	}
	if err := pprof.StartCPUProfile(file); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", envCPUProfile, err), file.Close())
	}
	return func() error {
		pprof.StopCPUProfile()
		return file.Close()
	}, nil
}
