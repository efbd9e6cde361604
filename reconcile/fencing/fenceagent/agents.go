// Package fenceagent operates power switches through the programs of the fence-agents project. Begin at [Agents].
// metadata.go turns options into an agent's input, and process.go runs the agent.
package fenceagent

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Agents implements hypervisor.Switches with the agents that are installed on this machine. The zero value is ready.
type Agents struct {
	described sync.Map // *metadata, by the agent's path
}

// CheckSwitch checks the options against the agent's metadata. The agent doesn't get to see them.
func (a *Agents) CheckSwitch(ctx context.Context, s hypervisor.Switch) error {
	ctx, cancel := context.WithTimeout(ctx, timeLimit)
	defer cancel()
	_, _, err := a.prepare(ctx, s)
	return err
}

// ReadSwitch returns the power state. The agent's words must agree with its exit code, because a Python or a shell that
// can't run the agent exits with the code for "off" too.
func (a *Agents) ReadSwitch(ctx context.Context, s hypervisor.Switch) (on bool, err error) {
	r, err := a.call(ctx, s, "status")
	if err != nil {
		return false, err
	}
	switch lines := strings.Split(r.stdout, "\n"); {
	case r.code == 0 && slices.Contains(lines, "Status: ON"):
		return true, nil
	case r.code == 2 && slices.Contains(lines, "Status: OFF"):
		return false, nil
	}
	return false, r.explain(s.Options)
}

// SetSwitch switches the power on or off.
func (a *Agents) SetSwitch(ctx context.Context, s hypervisor.Switch, on bool) error {
	action := "off"
	if on {
		action = "on"
	}
	r, err := a.call(ctx, s, action)
	if err == nil && r.code != 0 {
		return r.explain(s.Options)
	}
	return err
}

func (a *Agents) call(ctx context.Context, s hypervisor.Switch, action string) (result, error) {
	ctx, cancel := context.WithTimeout(ctx, timeLimit)
	defer cancel()
	path, input, err := a.prepare(ctx, s)
	if err != nil {
		return result{}, err
	}
	// The action comes first, because an agent reboots the host if its input ends without one. No option overrides it.
	return run(ctx, path, "action="+action+"\n"+input)
}

// prepare returns the agent's path, and the options as lines of its input.
func (a *Agents) prepare(ctx context.Context, s hypervisor.Switch) (path, input string, err error) {
	problems := []error{spec.CheckFenceAgent(s.Agent)}
	for _, name := range slices.Sorted(maps.Keys(s.Options)) {
		problems = append(problems, spec.CheckFenceOption(name, s.Options[name]))
	}
	if err := joinMistakes(problems); err != nil {
		return "", "", err
	}
	if path, err = find(s.Agent); err != nil {
		return "", "", err
	}
	m, err := a.describe(ctx, path)
	if err != nil {
		return "", "", err
	}
	if input, err = m.encode(s.Options); err != nil {
		return "", "", err
	}
	if p := m.parameter("ipmitool_path"); p != nil { // The agents' package doesn't depend on it.
		_, err = find(p.Content.Default)
	}
	return path, input, err
}

// joinMistakes returns one line for the problems that aren't nil, or nil if there is none.
func joinMistakes(problems []error) error {
	all := errors.Join(problems...)
	if all == nil {
		return nil
	}
	return fmt.Errorf("%w: %s", hypervisor.ErrSwitchSettings, strings.ReplaceAll(fmt.Sprint(all), "\n", "; "))
}
