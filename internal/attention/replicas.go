package attention

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/drift"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

const (
	lateRounds  = 3                // a replica is behind once it is as old as this many intervals
	minLateness = 10 * time.Minute // however short the interval, unless max_age is shorter
	maxExcuse   = 24 * time.Hour   // how long other work, or a first copy, may keep a replica behind
)

// lag is a replica that is older than it should be, or has no usable copy.
type lag struct {
	in      *state.Instance
	replica *state.Replica
	problem string
	limit   time.Duration // the age from which it is behind
	hasCopy bool
	isGrave bool // only a drain excuses it

	isTooOld bool // it is beyond max_age, which nothing excuses
}

var unplacedReplicas = keyOf(ReplicaBehind, "fleet", "unplaced")

// addReplicas lists the replicas that are behind. Those with a common cause share an item.
func (f *finder) addReplicas() {
	var unplaced []*lag
	byCause, waiting, placing := map[spec.Address][]*lag{}, map[spec.Address][]*lag{}, map[spec.Address]bool{}
	for op := range f.State.Open() {
		if op.Action == state.PlaceReplica {
			placing[op.Instance] = true
		}
	}
	for i := range f.State.Desired.Spec.Instances {
		want := &f.State.Desired.Spec.Instances[i]
		if want.Replica == nil {
			continue
		}
		f.addUncompared(want)
		l := f.findLag(want)
		if l == nil {
			continue
		}
		switch {
		case l.replica == nil && placing[want.Address]:
		case l.replica == nil:
			unplaced = append(unplaced, l)
		case f.waitsForService(l):
			waiting[l.replica.Host] = append(waiting[l.replica.Host], l)
			fallthrough
		case f.isExcused(l):
			f.leaveUndecided(want.Address, ReplicaBehind)
			f.leaveUndecided(l.replica.Host, ReplicaBehind)
		case f.findCommonCause(l) != "":
			cause := f.findCommonCause(l)
			byCause[cause] = append(byCause[cause], l)
		default:
			f.addLag(l)
		}
	}
	for i := range f.State.Desired.Spec.Hosts {
		h := &f.State.Desired.Spec.Hosts[i]
		f.addLagsOfHost(h, byCause[h.Address], waiting[h.Address])
	}
	if all := byCause["fleet"]; len(all) > 0 {
		f.addLags(keyOf(ReplicaBehind, "fleet", ""), warning, all,
			"neither a server nor `novaplan watch` runs, so %s behind",
			"run one of them; `novaplan apply` makes the rounds that are due")
	}
	if len(unplaced) > 0 {
		f.addLags(unplacedReplicas, warning, unplaced, "%s on no host",
			"`novaplan apply` places replicas, or says what each host lacks")
	}
}

// addLagsOfHost lists the replicas that a host keeps behind, and apart from them those that only wait for its service.
func (f *finder) addLagsOfHost(h *spec.Host, behind, waiting []*lag) {
	const remedy = "bring it back; once it is fenced, `novaplan apply` places its replicas anew if another host has room"
	if len(behind) > 0 {
		format := "it is out of service, so %s behind"
		if slices.ContainsFunc(behind, func(l *lag) bool { return l.isTooOld }) {
			format += "; what is beyond max_age would not fail over unasked"
		}
		f.addLags(keyOf(ReplicaBehind, h.Address, ""), warning, behind, format, remedy)
	}
	if len(waiting) > 0 {
		f.addLags(keyOf(ReplicaBehind, h.Address, "service"), info, waiting,
			"it is drained or in a roll, and %s behind", remedy)
	}
}

// addUncompared lists a replica whose comparison is overdue because it fails.
func (f *finder) addUncompared(want *spec.Instance) {
	in, ok := f.State.Instances.Get(string(want.Address))
	if !ok || f.Rounds[in.UUID].CompareError == "" {
		return
	}
	if c, _ := f.State.UsableReplica(in); c != nil &&
		state.IsComparisonOverdue(c.ComparedAt(), want.Replica.ComparePeriod(), f.Now) {
		f.add(keyOf(ReplicaBehind, in.Address, "uncompared"),
			"its replica is overdue for a comparison with its disks: "+spec.WithoutLogins(f.Rounds[in.UUID].CompareError),
			"mend what the error names; it is tried again every hour")
	}
}

// findLag returns what a guest's replica lacks, or nil if it lacks nothing or that can't be judged.
func (f *finder) findLag(want *spec.Instance) *lag {
	in, ok := f.State.Instances.Get(string(want.Address))
	if !ok {
		return nil
	}
	if o := f.Seen.Hosts[in.Host]; o == nil || !o.Reachable || in.Phase != state.Active { // Other items tell of that.
		f.leaveUndecided(in.Address, ReplicaBehind)
		if r := f.State.ReplicaOf(in); r != nil {
			f.leaveUndecided(r.Host, ReplicaBehind)
		} else {
			f.undecided[unplacedReplicas] = true
		}
		return nil
	}
	rules, l := want.Replica, &lag{in: in, replica: f.State.ReplicaOf(in)}
	if l.replica == nil {
		l.problem = "its replica is on no host"
		return l
	}
	l.limit = max(lateRounds*rules.Interval, minLateness)
	l.limit = min(l.limit, cmp.Or(rules.MaxAge, l.limit))
	since := l.replica.Since
	if c, why := f.State.UsableReplica(in); c != nil {
		since, l.hasCopy, l.problem = c.At, true, "its replica has nothing after "+phrase.Time(c.At)
	} else {
		l.problem = why
	}
	age := f.Now.Sub(since)
	if age <= l.limit {
		return nil
	}
	l.isGrave = age > l.limit+maxExcuse
	if l.hasCopy && rules.MaxAge > 0 && age > rules.MaxAge {
		l.problem += ", which is beyond max_age, so it would not fail over unasked"
		l.isGrave, l.isTooOld = true, true
	}
	return l
}

// waitsForService reports whether a replica is behind because a drain or a roll has its host, or is catching up there.
// A repair may take weeks, but a roll that takes a day was forgotten.
func (f *finder) waitsForService(l *lag) bool {
	round, partner := f.Rounds[l.in.UUID], f.State.Desired.Index.Hosts[l.replica.Host]
	if l.isTooOld || !f.State.IsDrained(partner) {
		return !l.isGrave && f.State.Roll.StageOf(partner).IsOutOfService()
	}
	o := f.Seen.Hosts[partner.Address]
	return o == nil || !o.Reachable || round.Error == "" && (round.Waits != "" || !round.Began.IsZero())
}

// isExcused reports whether a lag is the expected effect of work that will end, or can't be judged yet.
func (f *finder) isExcused(l *lag) bool {
	round, partner := f.Rounds[l.in.UUID], f.State.Desired.Index.Hosts[l.replica.Host]
	switch {
	case partner != nil && f.Seen.Hosts[partner.Address] == nil && f.State.ModeOf(partner) != spec.ModeFenced:
		return true
	case l.isGrave:
		return false
	case round.Error != "" || f.findCommonCause(l) != "":
		return false
	case f.State.Busy(l.in.Address) != nil:
		return true
	case !l.hasCopy:
		return !round.Began.IsZero() || round.Waits != ""
	case round.AwaitsHost: // That is back, and the round is about to begin.
		return true
	}
	return !round.Full && f.Now.Sub(round.Began) < l.limit // It is catching up.
}

// findCommonCause returns the replica's host if that is out of service, "fleet" if nobody makes rounds, or "".
func (f *finder) findCommonCause(l *lag) spec.Address {
	host := l.replica.Host
	if h, o := f.State.Desired.Index.Hosts[host], f.Seen.Hosts[host]; h != nil &&
		(f.State.ModeOf(h) == spec.ModeFenced || o != nil && !o.Reachable || f.State.Roll.StageOf(h).IsOutOfService()) {
		return host
	}
	if len(f.Members) == 0 && f.Drift == nil {
		return "fleet"
	}
	return ""
}

func (f *finder) addLag(l *lag) {
	cause, remedy := "", "`novaplan doctor` checks both hosts, and `novaplan operator tasks` shows whether rounds run"
	switch round, op := f.Rounds[l.in.UUID], f.State.Busy(l.in.Address); {
	case round.Error != "":
		cause, remedy = "; the last round failed: "+spec.WithoutLogins(round.Error),
			"mend what the error names; rounds are tried again by themselves"
	case op != nil && op.ReadsForBackup():
		cause, remedy = "; its backup is being read", "if backups take this long, raise max_age in its replica block"
	case op != nil:
		cause, remedy = "; an operation holds the guest", advise.Command("status %s", l.in.Address)+" shows it"
	case !round.Began.IsZero() && round.Full:
		cause, remedy = "; its disks are being copied whole", "wait; `novaplan status` shows how far that is"
	case !round.Began.IsZero():
		cause, remedy = "; a round is running", "if rounds take this long, raise the interval in its replica block"
	case round.Waits != "":
		cause, remedy = "; its round waits: "+round.Waits, "rounds go on by themselves once that has ended"
	}
	f.add(keyOf(ReplicaBehind, l.in.Address, ""), l.problem+cause, remedy)
}

// addLags lists replicas under their common cause. format has a place for "the replicas of ... are". Tenants, who can't
// see that item, get one for each of their guests.
func (f *finder) addLags(key Key, severity string, all []*lag, format, remedy string) {
	var guests []spec.Address
	for _, l := range all {
		guests = append(guests, l.in.Address)
		if l.in.Address.Tenant() != "" {
			item := f.add(keyOf(ReplicaBehind, l.in.Address, ""), l.problem, "ask the fleet's operators")
			item.Audience, item.Severity = TenantOnly, severity
		}
	}
	subject := phrase.Plural(len(all), "the replica of %s is", "the replicas of %s are")
	f.add(key, fmt.Sprintf(format, fmt.Sprintf(subject, listSome(guests))), remedy).Severity = severity
}

// isListedAsLag reports whether a gap is about a replica without a host, of which addReplicas tells for all at once.
func (f *finder) isListedAsLag(g drift.Gap) bool {
	in, ok := f.State.Instances.Get(string(g.Address))
	if !ok || g.Code != plan.CodeNoReplicaHost {
		return false
	}
	r := f.State.ReplicaOf(in)
	return r == nil || f.State.HostMode(r.Host) == spec.ModeFenced
}

// RecordVersions tells the changes of the record that are worth planning again for from the notes of replicas' rounds,
// which may come every few seconds. It is safe for concurrent use.
type RecordVersions struct {
	mu      sync.Mutex
	last    state.State
	version uint64
}

// Of returns the index of st, or the previous result if only replicas have changed since that.
func (v *RecordVersions) Of(st state.State) uint64 {
	v.mu.Lock()
	defer v.mu.Unlock()
	if st.Index != v.last.Index && !differsOnlyInReplicas(v.last, st) {
		v.version = st.Index
	}
	v.last = st
	return v.version
}

// differsOnlyInReplicas is cheap, because two versions of the record share all that hasn't changed.
func differsOnlyInReplicas(a, b state.State) bool {
	if a.Replicas == b.Replicas {
		return false
	}
	a.Index, a.Time, a.Replicas = b.Index, b.Time, b.Replicas
	x, y := reflect.ValueOf(&a).Elem(), reflect.ValueOf(&b).Elem()
	for i := range x.NumField() { // The unexported lookup tables follow from the others.
		if x.Field(i).CanInterface() && !reflect.DeepEqual(x.Field(i).Interface(), y.Field(i).Interface()) {
			return false
		}
	}
	return true
}
