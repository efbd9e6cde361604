package relocate

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
)

// WarnQEMUUsers warns, once for each source, about moves of shared disks to a host whose QEMU is another user. They
// stay in the plan, because they work with settings that can't be seen, such as all_squash or dynamic_ownership = 0.
func WarnQEMUUsers(given *input.Given, hosts *fleet.Hosts, out *draft.Draft) {
	warned := map[*fleet.Host]bool{}
	for _, j := range out.Jobs {
		if j.Op.Action != state.Migrate || j.Dropped {
			continue
		}
		from, to := hosts.Get(j.Op.From), hosts.Get(j.Op.To)
		before, after := qemuUser(from), qemuUser(to)
		if before == after || before == "" || after == "" || warned[from] {
			continue
		}
		if in, ok := given.State.Instances.Get(string(j.Op.Instance)); !ok || !hasSharedDisk(in) {
			continue
		}
		warned[from] = true
		out.Warn(plan.Message{
			Code: plan.CodePoolUsers, Address: j.Op.Instance,
			Summary: fmt.Sprintf("the move of %s may fail: QEMU runs as user %s on %s and as user %s on %s",
				j.Op.Instance.Short(), before, from.Name(), after, to.Name()),
			Detail: []string{
				"Both must be able to open its disks in a shared pool. `novaplan doctor` says how to mend that.",
			},
		})
	}
}

func qemuUser(h *fleet.Host) string {
	if h == nil || h.Observed == nil {
		return ""
	}
	return h.Observed.QEMUUser
}

func hasSharedDisk(in *state.Instance) bool {
	sharesFiles := func(p state.Pool) bool { return p.Shared && p.Traits().Files }
	return sharesFiles(in.Pool) ||
		slices.ContainsFunc(in.Disks, func(d state.Disk) bool { return sharesFiles(in.PoolOf(d)) })
}
