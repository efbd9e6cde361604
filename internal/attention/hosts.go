package attention

import (
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

func (f *finder) addHosts() {
	hosts, guests := f.State.Whole().Hosts, map[spec.Address][]string{}
	for address, in := range f.State.Instances.All() {
		guests[in.Host] = append(guests[in.Host], address)
	}
	for i := range hosts {
		h := &hosts[i]
		switch o := f.Seen.Hosts[h.Address]; {
		case o != nil && o.Reachable:
		case o != nil && f.State.IsDrained(h):
			f.add(keyOf(HostSilent, h.Address, ""), "it is drained and empty, and "+o.Trouble()+": "+o.Error,
				"once it is back, "+advise.Command("drain -undo %s", h.Name)+" lets it take guests").Severity = info
		case o == nil, mayBeOff(f.State, h):
			f.leaveUndecided(h.Address, HostSilent)
		default:
			f.addSilentHost(h, o)
		}
		f.addFencing(h, guests[h.Address])
		for _, d := range f.State.FenceDevices(h) {
			if key := keyOf(FenceDevice, h.Address, d.Name); d.Problem != "" {
				f.add(key, d.Name+" fails its check: "+d.Problem,
					"mend the device or its block; `novaplan doctor` checks it again")
			} else if d.Since.IsZero() {
				f.undecided[key] = true
			}
		}
	}
}

// mayBeOff reports whether an operator has taken a host out of service.
func mayBeOff(st state.State, h *spec.Host) bool { return state.IsDeclaredFenced(h) || st.MayBeOff(h) }

func (f *finder) addSilentHost(h *spec.Host, o *observed.Host) {
	policy := f.State.Whole().Fencing.WithDefaults()
	item := f.add(keyOf(HostSilent, h.Address, ""), "it "+o.Trouble()+": "+o.Error,
		"`novaplan doctor` looks for the cause")
	item.Delay = policy.Patience
	if o.FailedDriver != "" {
		item.Problem = "it is on, but " + o.Error
	}
	if f.State.ModeOf(h) == spec.ModeFenced {
		item.Severity, item.Remedy = f.rateFencedHost(h), adviseUnfence(h)
		if len(f.State.Residents(h.Address)) > 0 {
			item.Remedy = "`novaplan apply` evacuates its guests; " + item.Remedy
		}
		return
	}
	if !policy.Enabled {
		item.Problem += "; fencing is not enabled, so its guests stay there"
	}
	if len(f.State.Residents(h.Address)) > 0 && f.mayBeRebooting(h, policy.Patience) {
		item.Severity, item.Delay = warning, policy.Patience+shortDelay // It is critical before that.
	}
	switch {
	case len(f.State.Residents(h.Address)) == 0:
		item.Severity = warning
	case f.State.FormerURI(h) != "":
		item.Remedy = "its address has changed from " + f.State.FormerURI(h) +
			": correct its uri, and run `novaplan apply`"
	case o.HasSpoken():
	case len(f.State.FenceDevices(h)) > 0:
		item.Remedy += "; if it is dead, " + advise.Command("fence %s", h.Name) + " lets its guests run elsewhere"
	default:
		item.Remedy += "; once you have made sure that it is off, " + advise.Command("fence %s -by-hand", h.Name)
	}
}

// rateFencedHost returns the severity of a fenced host's silence. That stays critical for a while after the evacuation,
// so that receivers hear of a death however fast its guests were back. Who has asked for the fencing knows of it.
func (f *finder) rateFencedHost(h *spec.Host) string {
	fencing := f.State.FencingOf(h)
	wasAsked := len(fencing.Steps) > 0 && fencing.Steps[len(fencing.Steps)-1].By != state.ByController
	switch {
	case len(f.State.Residents(h.Address)) > 0:
		return critical
	case wasAsked:
		return info
	case f.Now.Sub(fencing.Since) < longDelay:
		return critical
	}
	return warning
}

// mayBeRebooting reports whether a leader has found a host silent for less than patience. Nobody else knows how long it
// has been silent, or wakes anybody.
func (f *finder) mayBeRebooting(h *spec.Host, patience time.Duration) bool {
	if len(f.Members) == 0 || f.Drift == nil || f.State.FencingOf(h).Stage != state.HostUp ||
		drift.PolicyFor(f.State, drift.Host, h.Address) == state.DriftIgnore {
		return false
	}
	return !slices.ContainsFunc(f.Drift.Reports, func(r drift.Report) bool {
		return r.Kind == drift.Host && r.Address == h.Address && f.Now.Sub(r.Since) >= patience
	})
}

func adviseUnfence(h *spec.Host) string {
	if state.IsDeclaredFenced(h) {
		return "once it is repaired, take mode = \"fenced\" out of its block, and run `novaplan apply`"
	}
	return "once it is repaired, " + advise.Command("unfence %s", h.Name) + " takes it back"
}

func (f *finder) addFencing(h *spec.Host, behind []string) {
	key, fencing := keyOf(Fencing, h.Address, ""), f.State.FencingOf(h)
	withWaits := func(text string) string { return strings.TrimSuffix(text+"; "+fencing.Waits, "; ") }
	switch {
	case f.State.ModeOf(h) == spec.ModeFenced:
		f.add(key, "it is fenced", adviseUnfence(h))
		if len(behind) > 0 {
			f.add(keyOf(Evacuation, h.Address, ""), withWaits("it is fenced, and still has "+listSome(behind)),
				"`novaplan apply` evacuates those that can leave, and says what the others need")
		}
	case fencing.Stage == state.HostReturning:
		f.add(key, withWaits("it is returning"), adviseUnfence(h))
	case fencing.Stage != state.HostUp:
		f.add(key, withWaits("its fencing is at the stage "+string(fencing.Stage)),
			advise.Command("history %s", h.Address)+" has the evidence")
	}
}
