package doctor

import (
	"context"
	"errors"
	"os"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/distro"
)

// checkBlocklists says for each Ceph pool whether this controller could shut a lost host out of it.
func (c *checker) checkBlocklists(ctx context.Context) (checks []planner.Check) {
	for _, p := range c.Spec.Pools {
		if p.Ceph == nil || c.Blocklist == nil {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, 4*c.Timeout)
		login, err := c.CephLogin(ctx, p.Path)
		if err == nil {
			err = c.Blocklist.CheckAccess(ctx, login)
		}
		cancel()
		checks = append(checks, judgeBlocklist(p.Path, err))
	}
	return checks
}

func judgeBlocklist(pool string, err error) planner.Check {
	const effect = "a lost host's guests would wait until its power is off: "
	check := planner.Check{Host: "controller", Name: "blocklist of " + pool, Status: planner.CheckWarning}
	switch {
	case err == nil:
		check.Status, check.Detail = planner.CheckOK, "this controller may change it"
	case errors.Is(err, hypervisor.ErrNoAgent):
		check.Detail = effect + "this controller lacks the program ceph or rbd"
		check.Fix = "install the package ceph-common on every controller"
	case errors.Is(err, os.ErrPermission):
		check.Detail, check.Fix = effect+err.Error(), distro.MendCephUser(pool)
	default:
		check.Detail = "not checked: " + err.Error()
		check.Fix = "every controller needs Ceph 16 or later, and a route to the monitors and OSDs"
	}
	return check
}
