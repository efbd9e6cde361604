package attention

import (
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// activeDomain is a domain that runs or is paused.
type activeDomain struct {
	*observed.Domain
	host *spec.Host
	seen *observed.Host
}

func (d activeDomain) isMigrating() bool {
	return d.Migrating || d.Power == observed.PowerPaused &&
		slices.Contains([]string{"migration", "starting_up", "postcopy"}, d.PauseReason)
}

func (d activeDomain) isOn(o *observed.Host) bool {
	return o == d.seen || o != nil && o.Inventory.UUID != "" && o.Inventory.UUID == d.seen.Inventory.UUID
}

// findActiveDomains returns the active domains by UUID. A machine that has two host blocks counts once.
func (f *finder) findActiveDomains() map[string][]activeDomain {
	active, hosts := map[string][]activeDomain{}, f.State.Whole().Hosts
	for i := range hosts {
		o := f.Seen.Hosts[hosts[i].Address]
		if o == nil || !o.Reachable || planner.Replaced(f.State, hosts[i].Address, o.Inventory) {
			continue
		}
		for j := range o.Domains {
			d := &o.Domains[j]
			if d.Power.Active() && d.Power != observed.PowerIncoming &&
				(d.Cluster == "" || d.Cluster == f.State.ClusterID) &&
				!slices.ContainsFunc(active[d.UUID], func(other activeDomain) bool { return other.isOn(o) }) {
				active[d.UUID] = append(active[d.UUID], activeDomain{d, &hosts[i], o})
			}
		}
	}
	return active
}

func describeActive(domains []activeDomain) string {
	var places []string
	for _, d := range domains {
		places = append(places, string(d.Power)+" on "+d.host.Name)
	}
	return strings.Join(places, " and ")
}

// addMisplaced lists the guests that are active twice, or on a host where neither the record nor an operation has them.
// It doesn't wait for a freeze to be recorded.
func (f *finder) addMisplaced() {
	ended, confirmed := map[spec.Address]time.Time{}, map[spec.Address]bool{}
	for _, op := range f.State.Operations.All() {
		if op.Ended.After(ended[op.Instance]) && !op.Ended.After(f.Now) {
			ended[op.Instance] = op.Ended
		}
	}
	for i := 0; f.Drift != nil && i < len(f.Drift.Reports); i++ {
		if r := &f.Drift.Reports[i]; r.Kind == drift.Elsewhere {
			confirmed[r.Address] = true
		}
	}
	for _, in := range f.State.Instances.All() {
		a, domains, op := in.Address, f.active[in.UUID], f.State.Busy(in.Address)
		if !f.isMisplaced(in, op) {
			continue
		}
		if !f.IsFresh && !confirmed[a] ||
			slices.ContainsFunc(domains, func(d activeDomain) bool { return ended[a].After(d.seen.LastSeen) }) {
			f.leaveUndecided(a, Frozen) // The observation may be older than the record.
			continue
		}
		problem, remedy := "it is "+describeActive(domains)+" at once", advise.Resolve(a)
		if len(domains) == 1 {
			recorded := in.Host.Short()
			if h := f.State.Desired.Index.Hosts[in.Host]; h != nil {
				recorded = h.Name
			}
			problem = "it is " + describeActive(domains) + ", but recorded on " + recorded
		}
		if in.Phase == state.Frozen {
			problem = "frozen: " + problem
		} else if op != nil && op.Action != state.Migrate {
			remedy = advise.Command("cancel %s", op.ID) + " withdraws its operation; then " + remedy
		}
		f.add(keyOf(Frozen, a, ""), problem, remedy)
	}
}

// isMisplaced judges the active domains of an instance. op is its running operation, or nil.
func (f *finder) isMisplaced(in *state.Instance, op *state.Operation) bool {
	domains, expected := f.active[in.UUID], []spec.Address{in.Host}
	if op != nil {
		expected = append(append(expected, op.From, op.To), op.Tried...)
	}
	isAstray := slices.ContainsFunc(domains, func(d activeDomain) bool {
		return !slices.ContainsFunc(expected, func(host spec.Address) bool { return d.isOn(f.Seen.Hosts[host]) })
	})
	isMigrating := slices.ContainsFunc(domains, activeDomain.isMigrating)
	if op == nil {
		return isAstray && !isMigrating
	}
	// Hosts aren't read at one instant, so a guest that is being moved may be seen on both. Its operation checks that.
	isAtRest := f.IsUnattended || f.Stalls[op.ID] != "" || in.Phase == state.Frozen
	return isAstray || len(domains) > 1 && isAtRest && !isMigrating
}
