package doctor

import (
	"context"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// checkPolicies reports the SELinux or AppArmor rules that block a host's pools. It only warns, because an operator may
// have changed the policy: whether a pool has failed is up to the checks that were done before.
func (c *checker) checkPolicies(ctx context.Context, s *spec.Host, done []planner.Check) (checks []planner.Check) {
	for _, dir := range c.poolPaths(s) {
		var label string
		if c.info(s).System.Security == hypervisor.SecuritySELinux {
			label, _ = inspect(ctx, c, s, func(h hypervisor.Inspector, ctx context.Context) (string, error) {
				return h.ReadLabel(ctx, dir) // The pool's own check reports why its directory can't be read.
			})
		}
		failed := slices.ContainsFunc(done, func(check planner.Check) bool {
			return check.Status == planner.CheckFailed && !c.isUnanswered(check) &&
				strings.HasSuffix(check.Name, " "+dir)
		})
		if obstacle := c.advice(s).FindObstacle(dir, label); obstacle != nil && (failed || !obstacle.Unverified) {
			checks = append(checks,
				newCheck(s, "policy for "+dir, planner.CheckWarning, obstacle.Problem, obstacle.Fix))
		}
	}
	return checks
}

// poolPaths returns the directories of the pools that were seen on a host, usable or not.
func (c *checker) poolPaths(s *spec.Host) (dirs []string) {
	if seen := c.Observed.Hosts[s.Address]; seen != nil {
		for _, p := range seen.Inventory.Pools {
			dirs = append(dirs, p.Path)
		}
		for i := range seen.Idle {
			dirs = append(dirs, seen.Idle[i].Path)
		}
	}
	dirs = slices.DeleteFunc(dirs, func(dir string) bool { return !spec.PoolTypeAt(dir).Traits().Files })
	slices.Sort(dirs)
	return slices.Compact(dirs)
}

// checkConfinement warns of hosts that don't confine guests, in a fleet where others do.
func (c *checker) checkConfinement() []planner.Check {
	confines := func(s spec.Host) bool {
		model := c.info(&s).System.Security
		return model == hypervisor.SecuritySELinux || model == hypervisor.SecurityAppArmor
	}
	if !slices.ContainsFunc(c.Spec.Hosts, confines) {
		return nil
	}
	var checks []planner.Check
	for i := range c.Spec.Hosts {
		if s := &c.Spec.Hosts[i]; c.info(s).System.Security == hypervisor.SecurityNone {
			checks = append(checks, newCheck(s, "confinement", planner.CheckWarning,
				"neither SELinux nor AppArmor: guests that move here lose the confinement that other hosts give them",
				c.advice(s).Confine()))
		}
	}
	return checks
}
