// Package kvmprobe decides from runs of a test guest whether a host's KVM works. Begin at [Judge].
//
// The guest runs only its firmware, which finds nothing to boot and resets the machine. A faulty KVM refuses to start
// it, crashes, hangs, or interprets its instructions one by one, as some virtual machines without nested
// virtualisation do. That is told by CPU time, which hardly depends on the host's load.
package kvmprobe

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	// MaxWait is the time after which a guest counts as hung.
	MaxWait = 15 * time.Second
	// Poll is the interval at which a guest is looked at.
	Poll = 25 * time.Millisecond

	// KVM is too slow only if it needs both minBudget, and maxSlowdown times the CPU time of emulation. The margin is
	// for nested KVM, where each access to a device is expensive.
	minBudget   = 1500 * time.Millisecond
	maxSlowdown = 8
)

// Outcome is the result of one run.
type Outcome struct {
	Busy    bool   // another probe's guest is running, so nothing was done
	Fault   string // a predicate such as "crashes"; "" if the guest finished
	CPUTime time.Duration
}

// Run runs the test guest with a virtualisation type, for at most budget of CPU time.
type Run func(virtType string, budget time.Duration) (Outcome, error)

// Judge returns the reason why KVM can't run guests, or "" if it can. It blames KVM only if the guest fails with it
// both before and after it succeeds in emulation, which rules out faults of the host as a whole and passing ones.
func Judge(ctx context.Context, run Run) (fault string, err error) {
	first, err := run.inTurn(ctx, "kvm", minBudget)
	if err != nil || first.Fault == "" {
		return "", err
	}
	emulated, err := run.inTurn(ctx, "qemu", MaxWait)
	if err != nil {
		return "", err
	}
	if emulated.Fault != "" {
		return "", fmt.Errorf("a test guest fails in emulation too, and with kvm it %s", first.Fault)
	}
	second, err := run.inTurn(ctx, "kvm", max(minBudget, maxSlowdown*emulated.CPUTime))
	if err != nil || second.Fault == "" {
		return "", err
	}
	return fmt.Sprintf("a test guest that takes %.1f s in emulation %s", emulated.CPUTime.Seconds(), second.Fault), nil
}

// inTurn runs the guest once no other probe does.
func (run Run) inTurn(ctx context.Context, virtType string, budget time.Duration) (Outcome, error) {
	for began := time.Now(); time.Since(began) < MaxWait; {
		if got, err := run(virtType, budget); err != nil || !got.Busy {
			return got, err
		}
		select {
		case <-ctx.Done():
			return Outcome{}, ctx.Err()
		case <-time.After(time.Second):
		}
	}
	return Outcome{}, errors.New("the test guest of another check is still running")
}
