package notify

import (
	"fmt"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// How long conditions must last before they are told.
const (
	shortDelay = time.Minute
	longDelay  = 5 * time.Minute // for those that maintenance causes in passing
)

// condition is a problem that lasts. The zero value stands for one that can't be judged now, and neither begins nor
// ends: a new leader that hasn't reached a host yet must not announce its return.
type condition struct {
	text  string
	delay time.Duration
	since time.Time
}

func (c condition) isDue(now time.Time) bool { return c.text != "" && now.Sub(c.since) >= c.delay }

// conditions is indexed by keyOf.
type conditions map[string]condition

// keyOf identifies a condition. Keys are stored in the record.
func keyOf[S ~string](kind Kind, subject S, detail string) string {
	return string(kind) + "\t" + detail + "\t" + string(subject)
}

func splitKey(key string) (kind Kind, subject, detail string) {
	first, rest, _ := strings.Cut(key, "\t")
	detail, subject, _ = strings.Cut(rest, "\t")
	return Kind(first), subject, detail
}

// describeEnd says no more than follows from a condition's absence.
func describeEnd(st state.State, key string) string {
	kind, subject, detail := splitKey(key)
	switch kind {
	case hostSilent:
		if st.Desired == nil || st.Desired.Index.Hosts[spec.Address(subject)] == nil {
			return "it has left the spec"
		}
		return "it answers again"
	case fenceDevice:
		return detail + " passes its check, or was removed"
	case evacuation:
		return "no guest waits to be evacuated any more"
	case frozen:
		return "no longer frozen"
	case nPlusOne:
		return "N+1 holds again"
	case memberUnhealthy:
		return "it is healthy again, or was removed"
	case certificate:
		return "its certificate was renewed, or it was removed"
	case planWaiting:
		return "no plan waits any more"
	}
	return string(kind) + " has ended"
}

func hostsOf(st state.State) []spec.Host {
	if st.Desired == nil {
		return nil
	}
	return st.Desired.Spec.Hosts
}

func (all conditions) addHosts(st state.State, seen *planner.Observed) {
	hosts := hostsOf(st)
	for i := range hosts {
		h := &hosts[i]
		switch o, key := seen.Hosts[h.Address], keyOf(hostSilent, h.Address, ""); {
		case o != nil && o.Reachable:
		case o == nil, mayBeOff(st, h):
			all[key] = condition{}
		default:
			policy, text := st.Whole().Fencing.WithDefaults(), "it doesn't answer: "+o.Error
			if !policy.Enabled && st.ModeOf(h) != spec.ModeFenced {
				text += "; fencing is not enabled, so its guests stay there"
			}
			all[key] = condition{text: text, delay: policy.Patience}
		}
		for _, d := range st.FenceDevices(h) {
			if key := keyOf(fenceDevice, h.Address, d.Name); d.Problem != "" {
				all[key] = condition{text: d.Name + " fails its check: " + d.Problem}
			} else if d.Since.IsZero() {
				all[key] = condition{}
			}
		}
	}
}

// mayBeOff reports whether an operator has taken a host out of service.
func mayBeOff(st state.State, h *spec.Host) bool {
	recorded, ok := st.Hosts.Get(string(h.Address))
	return state.IsDeclaredFenced(h) || st.Roll.StageOf(h) == state.RollEmpty ||
		st.ModeOf(h) == spec.ModeDrain && (!ok || recorded.Used.Instances == 0)
}

func (all conditions) addInstances(st state.State) {
	hosts, behind := hostsOf(st), map[spec.Address][]string{}
	for i := range hosts {
		if st.ModeOf(&hosts[i]) == spec.ModeFenced {
			behind[hosts[i].Address] = nil
		}
	}
	for address, in := range st.Instances.All() {
		if in.Phase == state.Frozen {
			all[keyOf(frozen, address, "")] = condition{text: "frozen: " + in.Why, delay: shortDelay}
		}
		if names, isFenced := behind[in.Host]; isFenced {
			behind[in.Host] = append(names, address)
		}
	}
	for host, names := range behind {
		if len(names) > 0 {
			text := "it is fenced, and still has " + listSome(names) + "; " + st.HostFencing(host).Waits
			all[keyOf(evacuation, host, "")] = condition{text: strings.TrimSuffix(text, "; "), delay: shortDelay}
		}
	}
}

func (all conditions) addPlans(st state.State) {
	for _, p := range st.Plans.All() {
		text := fmt.Sprintf("plan %s waits for approval: %s. %s", p.ID, p.Summary, strings.Join(p.Why, " "))
		key := keyOf(planWaiting, "stack "+p.Manifest.Stack, "")
		all[key] = condition{text: strings.TrimSpace(text), delay: shortDelay}
	}
}

func (all conditions) addCapacity(st state.State, c *planner.Capacity) {
	switch key := keyOf(nPlusOne, "fleet", ""); {
	case c == nil, len(hostsOf(st)) < 2:
		all[key] = condition{}
	case len(c.Survival.Failing) > 0:
		all[key] = condition{delay: longDelay, text: "N+1 doesn't hold: no other places were found for the guests of " +
			listSome(c.Survival.Failing) + "; see novaplan capacity"}
	}
}

func (all conditions) addMembers(members []cluster.MemberInfo) {
	for _, m := range members {
		subject := "server " + m.ID
		if !m.Healthy {
			all[keyOf(memberUnhealthy, subject, "")] = condition{text: m.Problem, delay: longDelay}
		}
		for _, days := range []int{30, 7, 1} { // Each is a condition of its own, and so a reminder.
			if key := keyOf(certificate, subject, fmt.Sprint(days)); m.CertificateEnds.IsZero() {
				all[key] = condition{}
			} else if time.Until(m.CertificateEnds) < time.Duration(days)*24*time.Hour {
				all[key] = condition{text: fmt.Sprintf(
					"its certificate is valid until %s; renew it with novaplan tls cert create -server %s -force",
					m.CertificateEnds.UTC().Format(time.RFC3339), m.ID)}
			}
		}
	}
}

func listSome(names []string) string {
	const most = 10
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return strings.Join(names, ", ")
}

// heardWithin is how recently a member must have answered to be left the telling that there is no leader.
const heardWithin = 20 * time.Second

// describeNoLeader returns what a member without a leader says. Of the members that hear each other only the first by
// name speaks, and the others get "".
func describeNoLeader(self string, members []cluster.MemberInfo) string {
	var silent []string
	for _, m := range members {
		if m.LastContact < 0 || m.LastContact > heardWithin {
			silent = append(silent, m.ID)
		} else if m.ID < self {
			return ""
		}
	}
	text := "it knows no leader, and without one nothing is fenced, repaired or reported"
	if len(silent) > 0 {
		text += "; it doesn't hear " + listSome(silent)
	}
	return text
}
