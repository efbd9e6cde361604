package libvirt

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/novaplan/novaplan/internal/loop"
)

const (
	// testGuestTimeout is the time after which a guest counts as hung.
	testGuestTimeout = 15 * time.Second
	// testGuestProgress is the CPU time within testGuestTimeout that shows a busy host rather than a hung guest.
	testGuestProgress = 500 * time.Millisecond
	// testGuestPoll is the interval at which a guest is looked at.
	testGuestPoll = 25 * time.Millisecond

	// KVM is too slow only if it needs both minKVMBudget, and maxKVMSlowdown times the CPU time of emulation. The
	// margin is for nested KVM, where each access to a device is expensive.
	minKVMBudget   = 1500 * time.Millisecond
	maxKVMSlowdown = 8
)

// testGuestOutcome is the result of one run.
type testGuestOutcome struct {
	busy    bool   // another probe's guest is running, so nothing was done
	fault   string // a predicate such as "crashes"; "" if the guest finished
	cpuTime time.Duration
}

// testGuestRun runs the test guest with a virtualisation type, for at most budget of CPU time.
type testGuestRun func(virtType string, budget time.Duration) (testGuestOutcome, error)

// judgeKVM returns the reason why KVM can't run guests, or "" if it can. It blames KVM only if the guest fails with it
// both before and after it succeeds in emulation, which rules out faults of the host as a whole and passing ones.
//
// The guest runs only its firmware, which finds nothing to boot and resets the machine. A faulty KVM refuses to start
// it, crashes, hangs, or interprets its instructions one by one, as some virtual machines without nested
// virtualisation do. That is told by CPU time, which hardly depends on the host's load.
func judgeKVM(ctx context.Context, run testGuestRun) (fault string, err error) {
	first, err := run.inTurn(ctx, "kvm", minKVMBudget)
	if err != nil || first.fault == "" {
		return "", err
	}
	emulated, err := run.inTurn(ctx, "qemu", testGuestTimeout)
	if err != nil {
		return "", err
	}
	if emulated.fault != "" {
		return "", fmt.Errorf("a test guest fails in emulation too, and with kvm it %s", first.fault)
	}
	second, err := run.inTurn(ctx, "kvm", max(minKVMBudget, maxKVMSlowdown*emulated.cpuTime))
	if err != nil || second.fault == "" {
		return "", err
	}
	return fmt.Sprintf("a test guest that takes %.1f s in emulation %s", emulated.cpuTime.Seconds(), second.fault), nil
}

// inTurn runs the guest once no other probe does.
func (run testGuestRun) inTurn(ctx context.Context, virtType string, budget time.Duration) (testGuestOutcome, error) {
	for began := time.Now(); time.Since(began) < testGuestTimeout; {
		if got, err := run(virtType, budget); err != nil || !got.busy {
			return got, err
		}
		if err := loop.Sleep(ctx, time.Second); err != nil {
			return testGuestOutcome{}, err
		}
	}
	return testGuestOutcome{}, errors.New("the test guest of another check is still running")
}
