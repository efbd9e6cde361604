package planner

import (
	"fmt"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/external"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Explanation states why an instance is on its host, or why it goes to another.
type Explanation struct {
	Address  spec.Address
	Host     spec.Address   // its recorded host, or ""
	Change   *plan.Change   // its line in the plan, or nil
	Unplaced *plan.Unplaced // set if it cannot be placed as wanted
	// Placement gives the rejection or weight of every host. For an instance that stays, it shows where the instance
	// would go if it were placed now.
	Placement *placement.Placement
	Messages  []plan.Message // errors and warnings about it
	// Limits says what the guest can't do, and why.
	Limits []string
	// Outdated names the attributes of its block that only a rebuild gives the guest.
	Outdated []string
	// Questions is set if answers of the external scheduler are missing; see Plan.Questions.
	Questions *external.Call
}

// Explain computes the plan and returns everything in it about one instance. It returns nil if neither the spec nor the
// record has the address.
func Explain(st state.State, obs *observed.Fleet, now time.Time, o plan.Options, address spec.Address) *Explanation {
	o.Tenant = address.Tenant()
	if part, seen, ok := Excerpt(st, obs, []spec.Address{address}); ok {
		alone := o
		alone.About = []spec.Address{address}
		// What is to become of a guest may depend on all others, but not so the ranking of one that stays as it is.
		if e := explainAmong(part, seen, now, alone, address); e != nil && e.Host != "" && e.Change == nil &&
			e.Unplaced == nil && st.HostMode(e.Host) == spec.ModeActive {
			return e
		}
	}
	return explainAmong(st, obs, now, o, address)
}

// explainAmong is Explain for all that it is given.
func explainAmong(
	st state.State, obs *observed.Fleet, now time.Time, o plan.Options, address spec.Address,
) *Explanation {
	given := input.New(st, obs, now, o).Explaining(address)
	have, recorded := st.Instances.Get(string(address))
	shelved, isShelved := st.Shelved.Get(string(address))
	want := given.Index.Instances[address]
	if want == nil && !recorded && !isShelved {
		return explainFailedServer(st, address)
	}
	p, picker := runAndSearch(given)
	e := &Explanation{Address: address}
	for i := range p.Changes {
		if ch := &p.Changes[i]; ch.Address == address && (ch.Action != plan.ActPlaceReplica || e.Change == nil) {
			e.Change, e.Placement = ch, ch.Placement
		}
	}
	for i := range p.Unplaced {
		if p.Unplaced[i].Address == address {
			e.Unplaced, e.Placement = &p.Unplaced[i], p.Unplaced[i].Placement
		}
	}
	for _, list := range [][]plan.Message{p.Errors, p.Warnings} {
		for _, m := range list {
			if m.Address == address {
				e.Messages = append(e.Messages, m)
			}
		}
	}
	if isShelved && !recorded {
		e.Messages = append(e.Messages, plan.Message{
			Address: address, Summary: fmt.Sprintf("It is shelved since %s: its disks are images in %s.",
				phrase.Time(shelved.At), shelved.Pool.Dir()),
		})
	}
	if recorded {
		e.Host = have.Host
		if r := st.ReplicaOf(have); r != nil {
			e.Messages = append(e.Messages, plan.Message{Address: address, Summary: fmt.Sprintf(
				"Its replica is on %s since %s.", given.HostName(r.Host), phrase.Time(r.Since))})
		}
		if want != nil {
			e.Outdated = st.NewOutdatedFinder().Attributes(have, want)
		}
		for _, o := range given.VerdictOn(have).Obstacles {
			e.Limits = append(e.Limits, o.String())
		}
		if e.Placement == nil && want != nil {
			e.Placement = picker.RankAsNew(have, want)
		}
	}
	e.Questions = picker.Questions()
	return e
}

// explainFailedServer explains a server that a client has asked for and that could not be made. Such a one is in no
// spec. It returns nil for any other address.
func explainFailedServer(st state.State, address spec.Address) *Explanation {
	o, ok := st.Objects.Get(string(address))
	if !ok || o.Fault == nil {
		return nil
	}
	return &Explanation{Address: address, Messages: []plan.Message{{
		Code: o.Fault.Code, Address: address, Detail: o.Fault.Detail,
		Summary: fmt.Sprintf("It could not be made at %s, and is not tried again: %s", phrase.Time(o.Fault.At),
			o.Fault.Message),
	}}}
}
