package operator

import (
	"context"
	"fmt"
	"os"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/backend"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/spec"
)

// checkHosts observes the hosts through a read-only controller, which claims none of them.
func (d *drill) checkHosts(ctx context.Context) drillCheck {
	st := *d.restored
	if !d.hosts {
		return newCheck(drillSkipped, "-hosts looks at them")
	}
	if _, err := os.Stat(d.simDir); st.Mode == state.Sim && err != nil {
		return newCheck(drillFailed, "they are simulated: name the server's sim_dir with -sim-dir")
	}
	b, err := backend.OpenReadOnly(
		backend.Config{ClusterID: st.ClusterID, Mode: st.Mode, SimDir: d.simDir}.ForCommand(d.cli))
	if err != nil {
		return newCheck(drillFailed, "%s", err)
	}
	defer b.Close()
	controller := reconcile.New(reconcile.ReadOnly{At: st}, b.Driver, reconcile.Options{})
	defer controller.Close()
	seen, err := controller.Observe(ctx, nil)
	if err != nil {
		return newCheck(drillFailed, "%s", err)
	}
	check := newCheck(drillOK, "the guests on %s are those of the archive", render.Count(len(seen.Hosts), "host"))
	lost, changes := unusableHosts(st, seen), changedGuests(st, seen)
	switch {
	case len(lost) > 0:
		check = newCheck(drillFailed, "a server on this machine couldn't work on %s", render.Count(len(lost), "host"))
	case len(changes) > 0:
		check = newCheck(drillWarning, "%s since it was saved: after a restore, run `novaplan takeover` and plan",
			render.Count(len(changes), "change"))
	}
	check.Detail = append(lost, changes...)
	return check
}

// unusableHosts lists the hosts that are unexpectedly unreachable or belong to another cluster.
func unusableHosts(st state.State, seen *observed.Fleet) (lines []string) {
	for address, h := range seen.Hosts {
		recorded, known := st.Hosts.Get(string(address))
		switch owner := h.Inventory.Owner; {
		case known && recorded.Gone, st.HostMode(address) == spec.ModeFenced:
		case !h.Reachable:
			lines = append(lines, fmt.Sprintf("%s %s: %s", address, h.Trouble(), h.Error))
		case owner != "" && owner != st.ClusterID:
			lines = append(lines, fmt.Sprintf("%s belongs to another cluster, %s", address, owner))
		}
	}
	slices.Sort(lines)
	return lines
}

// changedGuests lists the guests that have come, moved or gone since the record was saved.
func changedGuests(st state.State, seen *observed.Fleet) (lines []string) {
	recorded, there := map[string]*state.Instance{}, map[string]bool{}
	for _, in := range st.Instances.All() {
		recorded[in.UUID] = in
	}
	for host, h := range seen.Hosts {
		for i := range h.Domains {
			domain := &h.Domains[i]
			there[domain.UUID] = true
			switch in := recorded[domain.UUID]; {
			case in == nil && domain.Cluster == st.ClusterID:
				lines = append(lines, fmt.Sprintf("%s is new on %s", domain.Address, host))
			case in != nil && in.Host != host:
				lines = append(lines, fmt.Sprintf("%s has moved from %s to %s", in.Address, in.Host, host))
			case in != nil && domain.Generation > in.Generation:
				lines = append(lines, fmt.Sprintf("%s was changed on %s", in.Address, host))
			}
		}
	}
	for _, in := range recorded {
		if h := seen.Hosts[in.Host]; !there[in.UUID] && h != nil && h.Reachable {
			lines = append(lines, fmt.Sprintf("%s is gone from %s", in.Address, in.Host))
		}
	}
	slices.Sort(lines)
	return lines
}
