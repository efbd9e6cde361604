package attention

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

const advisePlan = "`novaplan plan` shows how to go on"

// shouldRun reports whether the applied spec wants a guest running, and no recorded stop overrules that.
func (f *finder) shouldRun(a spec.Address) bool {
	in, _ := f.State.Instances.Get(string(a))
	want := f.State.Desired.Index.Instances[a]
	return want != nil && cmp.Or(in.WantedPower(want), spec.Running) == spec.Running
}

func (f *finder) addGuests() {
	st, worked, unsettled := f.State, f.worked, map[spec.Address]bool{}
	losses := planner.FindDiskLosses(st, f.Seen)
	for key, in := range st.Instances.All() {
		if f.omits(in.Address) && f.omits(in.Host) {
			continue
		}
		a, o := spec.Address(key), f.Seen.Hosts[in.Host]
		if in.Phase == state.Frozen {
			why := strings.ReplaceAll(in.Why, "; "+advise.Resolve(a), "")
			f.add(keyOf(Frozen, a, ""), "frozen: "+why, advise.Command("resolve %s", a)+" shows its copies")
		} else if o != nil && slices.Contains(o.Strays, a) {
			f.add(keyOf(Frozen, a, ""), state.StrayReason,
				advise.Command("resolve %s", a)+" freezes it, and shows the choice")
		}
		f.addStartObstacles(in)
		wanted := f.shouldRun(a)
		switch {
		case o != nil && !o.Reachable && wanted && in.Stopped && f.isStoppedByRoll(in):
			f.addUnstarted(in)
			f.leaveUndecided(a, DiskLost, Drift)
		case o != nil && !o.Reachable && wanted && a.Tenant() != "":
			f.add(keyOf(GuestDown, a, ""), "its host doesn't answer, so it may be down",
				"ask the fleet's operators").Audience = TenantOnly
			fallthrough
		case o == nil, !o.Reachable, in.Phase != state.Active, worked[a].After(o.LastSeen),
			f.byKey[keyOf(Frozen, a, "")] != nil:
			unsettled[a] = true
			f.leaveUndecided(a, GuestDown, DiskLost, Drift, Unplugged)
		case losses[a].Problem != "":
			f.add(keyOf(DiskLost, a, ""), losses[a].Problem, losses[a].Remedy)
		case wanted && in.Stopped && !slices.ContainsFunc(o.Domains, func(d observed.Domain) bool {
			return d.UUID == in.UUID && d.Power == observed.PowerRunning
		}):
			f.addUnstarted(in)
		default:
			f.addImpairments(in)
		}
	}
	for i := range st.Desired.Spec.Instances {
		want := &st.Desired.Spec.Instances[i]
		if f.omits(want.Address) {
			continue
		}
		if _, placed := st.Instances.Get(string(want.Address)); placed || !f.shouldRun(want.Address) {
			continue
		}
		if worked[want.Address].After(f.Now) {
			f.leaveUndecided(want.Address, GuestDown)
		} else {
			f.add(keyOf(GuestDown, want.Address, ""), "it should run, but is on no host", advisePlan).Severity = warning
		}
	}
	f.addBrokenStops()
	f.addDifferences(unsettled)
}

// addUnstarted lists a guest that should run, and that the record has as stopped.
func (f *finder) addUnstarted(in *state.Instance) {
	key := keyOf(GuestDown, in.Address, "")
	if f.isStoppedByRoll(in) {
		f.add(key, "a roll has stopped it", "wait; the roll starts it once its host is back").Severity = info
		return
	}
	f.add(key, "it should run, but wasn't started", f.adviseStart(in))
}

func (f *finder) adviseStart(in *state.Instance) string {
	return cmp.Or(planner.Objection(f.State, in, plan.AskStart), advise.Command("start %s", in.Address))
}

// findLastWork returns when the last operation on each instance ended. That is after Now if one is running, or if one
// waits that will bring the guest up.
func (f *finder) findLastWork() map[spec.Address]time.Time {
	return f.findLastEnds(func(op *state.Operation) bool {
		if op.ReadsForBackup() { // It changes nothing about its guest, which may die meanwhile.
			return false
		}
		if op.Phase != state.Pending {
			return true
		}
		in, ok := f.State.Instances.Get(string(op.Instance))
		return !ok || in.Stopped || op.Reason.Code == plan.ReasonSiteStart
	})
}

// addDifferences compares the hosts with the record, as the drift controller does.
func (f *finder) addDifferences(unsettled map[spec.Address]bool) {
	st, confirmed := f.State, map[drift.Key]bool{}
	for i := 0; f.Drift != nil && i < len(f.Drift.Reports); i++ {
		confirmed[f.Drift.Reports[i].Key()] = true
	}
	ended, addresses := sync.OnceValue(st.EndedLives), sync.OnceValue(func() map[string]spec.Address {
		all := map[string]spec.Address{}
		for _, in := range st.Instances.All() {
			all[in.UUID] = in.Address
		}
		return all
	})
	baseline := drift.Baseline{
		State: st, Before: st, Files: func(state.Pool) state.State { return st }, Shared: f.Seen,
		Instance: func(uuid string) (spec.Address, bool) { a, ok := addresses()[uuid]; return a, ok },
		Ended:    func(uuid string) bool { return ended()[uuid] },
	}
	for i := range st.Desired.Spec.Hosts {
		host := st.Desired.Spec.Hosts[i].Address
		o := f.Seen.Hosts[host]
		if o == nil || !o.Reachable || f.omits(host) {
			f.leaveUndecided(host, Drift)
			continue
		}
		for _, d := range baseline.At(host, o) {
			switch {
			case unsettled[d.Address]:
			case d.Kind == drift.Running && f.byKey[keyOf(StopBroken, d.Address, "")] != nil:
			case isAboutPower(d.Kind):
				f.addGuestDown(d)
			case drift.PolicyFor(st, d.Kind, d.Address) == state.DriftIgnore:
			case f.IsFresh || confirmed[d.Key()]:
				f.addDifference(d)
			default: // The observation may be older than the record.
				f.leaveUndecided(d.Address, GuestDown, DiskLost, Frozen, StorageMissing, Drift)
			}
		}
	}
}

func isAboutPower(k drift.Kind) bool {
	return slices.Contains([]drift.Kind{
		drift.Stopped, drift.Autostart, drift.Crashed, drift.Saved, drift.Paused, drift.IOError,
	}, k)
}

func (f *finder) addDifference(d drift.Finding) {
	switch {
	case d.Kind == drift.Pool:
		f.add(keyOf(StorageMissing, d.Address, d.What), d.Message, adviseDoctor)
	case d.Kind == drift.Disk && d.What == "other":
		f.add(keyOf(Frozen, d.Address, ""), "frozen: its domain has other disks than recorded",
			"`novaplan plan` shows them, and "+advise.Command("resolve %s", d.Address)+" its copies")
	case d.Kind == drift.Elsewhere:
		f.add(keyOf(Drift, d.Address, string(d.Kind)), d.Message, advise.Resolve(d.Address))
	case d.Kind == drift.Disk:
		f.add(keyOf(DiskLost, d.Address, ""), d.Message, advisePlan)
	case d.Kind == drift.Missing && f.shouldRun(d.Address):
		f.addGuestDown(d)
	case d.Kind == drift.Claim && f.Seen.Hosts[d.Address].Inventory.Owner == "":
		f.add(keyOf(Drift, d.Address, string(d.Kind)), d.Message,
			"if it was reinstalled, "+advise.Command("apply -target %s", d.Address)+" claims it again")
	case d.Kind == drift.Renamed:
		f.add(keyOf(Drift, d.Address, string(d.Kind)), d.Message,
			"rename it back with virsh domrename, or let a server or `novaplan watch` record the new name")
	case d.Kind == drift.Size:
		f.add(keyOf(Drift, d.Address, d.What), d.Message, advisePlan)
	case d.Kind == drift.Network, d.Kind == drift.Boot:
		f.add(keyOf(Drift, d.Address, d.What), d.Message, adviseDoctor)
	default:
		f.add(keyOf(Drift, d.Address, string(d.Kind)), d.Message, advisePlan)
	}
}

func (f *finder) addGuestDown(d drift.Finding) {
	a := d.Address
	if f.byKey[keyOf(DiskLost, a, "")] != nil || f.byKey[keyOf(Frozen, a, "")] != nil { // Those have the remedy.
		f.leaveUndecided(a, GuestDown)
		return
	}
	in, _ := f.State.Instances.Get(string(a))
	item := f.add(keyOf(GuestDown, a, ""), "it should run, but "+d.Message+f.describeTries(d), f.adviseStart(in))
	policy := drift.PolicyFor(f.State, d.Kind, a)
	_, isOwnedByAPI := f.State.Objects.Get(string(a))
	switch {
	case d.Kind == drift.Missing:
		item.Remedy = advisePlan
	case f.State.Site.Restarts(in.UUID) && (d.Kind == drift.Stopped || d.Kind == drift.Autostart):
		item.Problem = "it was shut down with the site, and hasn't started yet"
		item.Remedy = "`novaplan site start` starts the guests in order, and says what they wait for"
	case d.Kind == drift.Stopped && f.State.Restoration.Lists(a.Tenant()):
		item.Severity, item.Problem = warning, "it is off, and may have been stopped on purpose since the archive"
		item.Remedy = "unless it was, " + item.Remedy
	case d.Kind == drift.IOError, d.Kind == drift.Crashed, policy == state.DriftMend:
	case isOwnedByAPI, drift.PolicyOf(f.State.Settings, d.Kind) == state.DriftIgnore:
		item.Severity = info
	default: // Somebody may have meant it.
		item.Severity = warning
	}
	if obstacle := f.describeWriteObstacle(in); obstacle != "" {
		item.Problem, item.Remedy = item.Problem+", and "+obstacle, "once that is mended, "+item.Remedy
		if f.Drift != nil && policy == state.DriftMend {
			item.Remedy += ", or wait for the automatic repair"
		}
	}
}

// describeTries returns a clause about the repairs of a guest that keeps going down, or "" if it has had none lately.
func (f *finder) describeTries(d drift.Finding) string {
	tries := f.tries().About(d)
	if tries.N == 0 || f.Now.After(tries.Next.Add(drift.Calm)) {
		return ""
	}
	text := ", after " + phrase.Count(tries.N, "try", "tries in a row") + " to bring it back"
	if f.Drift != nil && tries.Waits(f.Now) && drift.PolicyFor(f.State, d.Kind, d.Address) == state.DriftMend {
		text += "; the next try is at " + tries.Next.UTC().Format("15:04:05 MST")
	}
	return text
}
