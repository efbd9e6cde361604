package attention

import (
	"cmp"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Lack is something that a member finds wrong with itself.
type Lack struct {
	Topic           string // a member has at most one lack of each
	Problem, Remedy string
	Kind            Kind   // "" if it keeps the member from leading as well as the others
	Severity        string // "" for that of its kind
}

// HindersLeading reports whether a member without this lack would be the better leader.
func (l Lack) HindersLeading() bool { return l.Kind == "" || l.Severity == critical }

// formingDelay is how long an operator may take to join the next server before receivers are told.
const formingDelay = time.Hour

func (f *finder) addLacks(m Member) {
	subject := spec.Address("server " + m.ID)
	if !m.IsChecked {
		f.leaveUndecided(subject, MemberUnfit, ServerDisk, Setting)
	}
	if m.IsSilent || m.Uptime > 0 && m.Uptime < day {
		f.undecided[keyOf(Credential, "fleet", TopicClients)] = true
	}
	if m.ClockProblem != "" {
		f.add(keyOf(Clock, subject, ""), m.ClockProblem+", so it doesn't lead, and saves no archives",
			"set the clock there, and see to it that `timedatectl` calls it synchronized")
	} else if m.Problem != "" {
		f.leaveUndecided(subject, Clock)
	}
	lead := "it would fall short as the leader: "
	if m.IsLeader {
		lead = "it falls short as the leader: "
	}
	for _, lack := range m.Lacks {
		key, problem := keyOf(lack.Kind, subject, lack.Topic), lack.Problem
		if lack.Kind == Credential { // Several servers may see the same clients.
			key.Subject = "fleet"
		} else if !slices.Contains(Kinds(), lack.Kind) { // A newer member may know more kinds.
			key.Kind, problem = MemberUnfit, lead+problem
		}
		item := f.add(key, problem, lack.Remedy)
		item.Severity = cmp.Or(lack.Severity, item.Severity)
	}
}

// addMargin lists a cluster that can't spare a server even when all are healthy, unless it is meant to have only one.
// A newcomer counts, because it gets its vote within seconds, or is listed as unhealthy.
func (f *finder) addMargin() {
	servers := f.Members
	remedy := "`novaplan server token create` prints the line to run on the new machine"
	if f.State.Authority == nil {
		remedy = "set up the new one like the others, with retry_join but without bootstrap_expect"
	}
	var item *Item
	switch {
	case !slices.ContainsFunc(servers, func(m Member) bool { return m.IsLeader }): // That is the graver news.
		f.leaveUndecided("fleet", TooFewServers)
		return
	case len(servers) == 2:
		item = f.add(keyOf(TooFewServers, "fleet", ""),
			"it has two servers, and the loss of either ends all fencing and repair", "join a third: "+remedy)
	case len(servers) == 1 && servers[0].Expects != 1 && max(servers[0].Expects, countMostEnrolled(f.State)) >= 3:
		item = f.add(keyOf(TooFewServers, "fleet", ""),
			"only one of its servers is left, whose loss ends all fencing and repair", "join two more: "+remedy+
				"; if one is enough, set bootstrap_expect = 1 in its server.hcl, and restart it")
	default:
		return
	}
	for _, token := range f.State.JoinTokens.All() {
		if !token.Login && token.Used.IsZero() && token.Revoked.IsZero() && token.Expires.After(f.Now) {
			item.Delay = formingDelay
		}
	}
}

// countMostEnrolled returns the largest number of servers from init and join that the cluster has had at one time.
func countMostEnrolled(st state.State) (most int) {
	for _, joined := range st.Enrolled.All() {
		n := 0
		for _, other := range st.Enrolled.All() {
			if !other.Since.After(joined.Since) && (other.Ended.IsZero() || other.Ended.After(joined.Since)) {
				n++
			}
		}
		most = max(most, n)
	}
	return most
}
