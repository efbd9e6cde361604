package doctor

import (
	"context"
	"fmt"

	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// checkCPUBaselines checks that the kvm hosts of each architecture have a CPU model in common.
func (c *checker) checkCPUBaselines(ctx context.Context) []planner.Check {
	var checks []planner.Check
	cpus := map[string][]string{}
	asked := map[string]*spec.Host{}
	for i := range c.Spec.Hosts {
		s := &c.Spec.Hosts[i]
		if info, ok := c.infos[s.Address]; ok && info.CPU != "" {
			cpus[info.Arch] = append(cpus[info.Arch], info.CPU)
			if asked[info.Arch] == nil {
				asked[info.Arch] = s
			}
		}
	}
	for i := range c.Spec.Hosts {
		s := &c.Spec.Hosts[i]
		arch := c.infos[s.Address].Arch
		if asked[arch] != s {
			continue
		}
		var h hypervisor.Host
		h, err := c.hosts.Connect(ctx, s)
		if err == nil {
			_, err = operation.Timed(h, operation.Times{}).BaselineCPU(ctx, cpus[arch])
		}
		status, detail, fix := planner.CheckOK, fmt.Sprintf("%d %s hosts have a CPU in common", len(cpus[arch]), arch),
			""
		if err != nil {
			status, detail, fix = planner.CheckWarning, err.Error(),
				"guests of some hosts can't move to others: group them in zones"
		}
		checks = append(checks, newCheck(s, "cpu baseline", status, detail, fix))
	}
	return checks
}
