package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// inspect calls read with a timeout. It returns hypervisor.ErrUnsupported if the host is no Inspector.
func inspect[T any](
	ctx context.Context, c *checker, s *spec.Host, read func(hypervisor.Inspector, context.Context) (T, error),
) (none T, _ error) {
	h, err := c.hosts.Connect(ctx, s)
	inspector, ok := h.(hypervisor.Inspector)
	if !ok {
		return none, cmp.Or(err, hypervisor.ErrUnsupported)
	}
	ctx, cancel := context.WithTimeout(ctx, hypervisor.Allow(h, 2*c.Timeout))
	defer cancel()
	return read(inspector, ctx)
}

var securityNames = map[hypervisor.SecurityModel]string{
	hypervisor.SecuritySELinux: "SELinux", hypervisor.SecurityAppArmor: "AppArmor",
	hypervisor.SecurityNone: "unconfined",
}

// describeSystem returns a host's versions, and what is known of its setup. Advice is based on the latter.
func describeSystem(info hypervisor.HostInfo) string {
	text := fmt.Sprintf("libvirt %s, %s %s",
		formatVersion(info.LibvirtVersion), info.HypervisorType, formatVersion(info.HypervisorVersion))
	facts := []string{string(info.System.Family), string(info.System.Daemons), securityNames[info.System.Security]}
	if facts = slices.DeleteFunc(facts, func(fact string) bool { return fact == "" }); len(facts) > 0 {
		text += " (" + strings.Join(facts, ", ") + ")"
	}
	return text
}

// clockTolerance is far more than clocks differ by if any time service runs.
const clockTolerance = 5 * time.Second

// checkClock compares a host's clock with this machine's.
func (c *checker) checkClock(ctx context.Context, s *spec.Host) []planner.Check {
	const name = "clock"
	if c.isForeign(s) {
		return nil // It takes a test domain, and the host is another cluster's.
	}
	clock, err := inspect(ctx, c, s, hypervisor.Inspector.ReadClock)
	switch {
	case errors.Is(err, hypervisor.ErrUnsupported):
		return nil
	case err != nil:
		return []planner.Check{c.unlessUnanswered(err, newCheck(s, name, planner.CheckWarning, err.Error(), ""))}
	case clock.Ahead.Abs() <= clockTolerance+clock.Uncertainty:
		return []planner.Check{newCheck(s, name, planner.CheckOK, "agrees with the controller's", "")}
	}
	direction := "ahead of"
	if clock.Ahead < 0 {
		direction = "behind"
	}
	return []planner.Check{newCheck(s, name, planner.CheckWarning,
		fmt.Sprintf("%s %s the controller's: guests boot with that time, and certificates may be refused",
			clock.Ahead.Abs().Round(time.Second), direction),
		"if the controller's clock is right: "+c.advice(s).SyncClock())}
}
