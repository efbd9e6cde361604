package reconcile

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/fencing"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// writersAdapter implements operation.Writers.
type writersAdapter struct {
	*fencing.Fencer
	c *Controller
}

func (a writersAdapter) LastObservation() *observed.Fleet { return a.c.LastObservation() }

// tendBlocklists lets in the hosts that have returned, and learns the addresses that operations haven't shown. A server
// also renews the others.
func (c *Controller) tendBlocklists(ctx context.Context) error {
	st, seen := c.rec.State(), c.LastObservation()
	hasCeph := slices.ContainsFunc(st.Whole().Pools, func(p spec.Pool) bool { return p.Ceph != nil })
	var errs []error
	for _, h := range st.Hosts.All() {
		if !hasCeph && len(h.Ceph) == 0 || seen == nil || seen.Hosts[h.Address] == nil || !seen.Hosts[h.Address].Reachable {
			continue
		}
		errs = append(errs, c.fencer.LetIn(ctx, h.Address))
		isDue := func(d state.Disk) bool {
			return d.IsInCeph() &&
				(c.watchesHosts.Load() || c.rec.State().BlocklistObstacle(h.Address, path.Dir(d.Path)) != "")
		}
		for _, address := range st.Residents(h.Address) {
			if in, ok := st.Instances.Get(string(address)); ok && slices.ContainsFunc(in.Disks, isDue) {
				c.fencer.LearnAddress(ctx, in)
			}
		}
	}
	return errors.Join(errs...)
}

func (a fleetAdapter) CheckClean(ctx context.Context, host spec.Address) error {
	if err := a.Readmit(ctx, host); err != nil {
		return err
	}
	st := a.c.rec.State()
	h, err := a.c.fleet.OpenClaimed(ctx, st, host)
	if err != nil {
		return err
	}
	domains, err := h.ListDomains(hypervisor.WithMaxAge(ctx, 0))
	recorded := map[string]*state.Instance{}
	for _, in := range st.Instances.All() {
		recorded[in.UUID] = in
	}
	for _, d := range domains {
		in := recorded[d.UUID]
		isOurs := in != nil || d.Stamp != nil && d.Stamp.Cluster == st.ClusterID
		for _, file := range d.Disks {
			isFile := func(own state.Disk) bool { return own.Path == file }
			switch {
			case !(state.Disk{Path: file}).IsInCeph(), !isOurs && !st.CephClientOf(host, path.Dir(file)).Blocked:
			case in != nil && (d.Power.Active() || d.Power == hypervisor.PowerSaved):
				return fmt.Errorf("domain %s there still has its memory, and %s may have changed meanwhile: %s",
					d.Name, file, advise.Resolve(in.Address))
			case d.Power.Active(), d.Held: // Even its own disk may have been written by an evacuation that was undone.
				return fmt.Errorf("domain %s there still has %s open, which may have changed meanwhile: "+
					"end it with `virsh destroy`", d.Name, file)
			case d.Power == hypervisor.PowerSaved:
				return fmt.Errorf("domain %s there has saved its memory, and %s may have changed since: "+
					"run `virsh managedsave-remove`", d.Name, file)
			case isOurs && d.Autostart && (in == nil || in.Host != host || !slices.ContainsFunc(in.Disks, isFile)):
				return fmt.Errorf("domain %s there would start with %s, which isn't its own any more: "+
					"run `virsh autostart --disable`", d.Name, file)
			}
		}
	}
	return err
}
