package fenceagent

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

const (
	pipeDelay = time.Second // how long the output of an agent that has ended is waited for
	timeLimit = hypervisor.SwitchTimeout - pipeDelay
	maxOutput = 256 << 10
)

// find returns the path of a program. Agents are installed in sbin, which isn't on the PATH of most users.
func find(program string) (string, error) {
	for _, dir := range []string{"", "/usr/local/sbin/", "/usr/sbin/", "/sbin/"} {
		if path, err := exec.LookPath(dir + program); err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("%s is %w", filepath.Base(program), hypervisor.ErrNoAgent)
}

// result is what an agent has left. Its texts may contain secrets.
type result struct {
	code           int
	stdout, stderr string
}

// run runs an agent to its end. It passes no arguments, with which the agent would ignore its input.
func run(ctx context.Context, path, input string) (result, error) {
	var stdout, stderr output
	cmd := exec.CommandContext(ctx, path)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(input), &stdout, &stderr
	cmd.Dir, cmd.Env, cmd.WaitDelay = "/", environment(), pipeDelay
	err := platform.RunTethered(cmd)
	switch {
	case err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded):
		return result{}, fmt.Errorf("%s (an agent may run for %s: %w)", adviceSilent, timeLimit, ctx.Err())
	case err != nil && ctx.Err() != nil:
		return result{}, ctx.Err()
	case cmd.ProcessState == nil || !cmd.ProcessState.Exited():
		return result{}, fmt.Errorf("run the agent: %w", err)
	}
	return result{cmd.ProcessState.ExitCode(), stdout.String(), stderr.String()}, nil
}

// environment leaves out the controller's credentials, and proxies, which would get the device's.
func environment() []string {
	env := []string{
		"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL=C.UTF-8", "PYTHONWARNINGS=ignore",
	}
	for _, name := range []string{"HOME", "SSL_CERT_FILE", "SSL_CERT_DIR", "REQUESTS_CA_BUNDLE"} {
		if value, ok := os.LookupEnv(name); ok {
			env = append(env, name+"="+value)
		}
	}
	return env
}

// output keeps the first maxOutput bytes that are written to it.
type output []byte

func (o *output) Write(p []byte) (int, error) {
	*o = append(*o, p[:min(len(p), maxOutput-len(*o))]...)
	return len(p), nil
}

// String omits a line that was cut off, because half a secret wouldn't be recognised.
func (o *output) String() string {
	if len(*o) == maxOutput {
		return string((*o)[:bytes.LastIndexByte(*o, '\n')+1])
	}
	return string(*o)
}
