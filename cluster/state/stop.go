package state

import (
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/spec"
)

// RecordedStop is an operator's decision that a guest stays off, although its block wants it on. It lasts until
// somebody starts the guest or its block says "stopped" too. It comes back from the trash with its guest.
type RecordedStop struct {
	By     string    `json:"by,omitempty"`
	Reason string    `json:"reason,omitempty"`
	At     time.Time `json:"at"`
	Hard   bool      `json:"hard,omitempty"` // the guest isn't asked to shut down
	// Fleet is set if a credential of the whole fleet has stopped a tenant's guest, or a locked one. No lock hinders
	// such a stop; see also StopBindsTenant.
	Fleet bool `json:"fleet,omitempty"`
}

// IsFleets reports whether there is a stop, and it has Fleet.
func (s *RecordedStop) IsFleets() bool { return s != nil && s.Fleet }

// StopBindsTenant reports whether only a credential of the whole fleet can end or change the instance's recorded stop.
// Its block can't either, because that is the tenant's. in may be nil.
func (in *Instance) StopBindsTenant() bool {
	return in != nil && in.RecordedStop.IsFleets() && in.Address.Tenant() != ""
}

// OnlyFleetEnds is the way out of a stop that binds a tenant.
const OnlyFleetEnds = "only an operator of the whole fleet can end that stop"

// String says who stopped the guest, when and why. Users' backticks are replaced, so that nothing passes for advice.
func (s *RecordedStop) String() string {
	text := "stopped"
	if s.By != "" {
		text += " by " + s.By
	}
	return strings.ReplaceAll(text+" at "+s.At.UTC().Format("2006-01-02 15:04 UTC")+s.why(), "`", "'")
}

func (s *RecordedStop) why() string {
	if s.Reason == "" {
		return ""
	}
	return fmt.Sprintf(": %q", s.Reason)
}

// SetStop records the stop of an instance, or lifts it.
type SetStop struct {
	Instance spec.Address `json:"instance"`
	UUID     string       `json:"uuid"`
	Lift     bool         `json:"lift,omitempty"`
	Reason   string       `json:"reason,omitempty"`
	Hard     bool         `json:"hard,omitempty"`
	Fleet    bool         `json:"fleet,omitempty"` // see RecordedStop
}

// LiftStop returns the SetStop that ends the instance's recorded stop.
func (in *Instance) LiftStop() SetStop {
	return SetStop{Instance: in.Address, UUID: in.UUID, Lift: true}
}

// MaxStopReason is the most characters that the reason of a stop may have.
const MaxStopReason = 200

// CheckStopReason refuses a reason that isn't one short line of text.
func CheckStopReason(reason string) error {
	if n := utf8.RuneCountInString(reason); n > MaxStopReason {
		return fmt.Errorf("the reason of a stop has %d characters, and the most is %d", n, MaxStopReason)
	}
	if !utf8.ValidString(reason) || strings.ContainsFunc(reason, unicode.IsControl) {
		return errors.New("the reason of a stop must be one line of text, without control characters")
	}
	return nil
}

// WantedPower returns the state that an instance is to be in: that of its block, unless a recorded stop overrules it.
// A shelved guest is off anyway. in may be nil.
func (in *Instance) WantedPower(block *spec.Instance) spec.Power {
	if in != nil && in.RecordedStop != nil && block.State != spec.Shelved {
		return spec.Stopped
	}
	return block.State
}

// RecordedStops returns the instances that have a RecordedStop, in order of address, with the shelved ones last.
func (st State) RecordedStops() (all []*Instance) {
	if st.isIndexed() {
		for a := range st.index.stops.All() {
			in, _ := st.Instances.Get(a)
			all = append(all, in)
		}
	} else {
		for _, in := range st.Instances.All() {
			if in.RecordedStop != nil {
				all = append(all, in)
			}
		}
	}
	for _, s := range st.Shelved.All() {
		if s.Instance.RecordedStop == nil {
			continue
		}
		if _, isReturning := st.Instances.Get(string(s.Instance.Address)); !isReturning {
			all = append(all, &s.Instance)
		}
	}
	return all
}

// setStops records and lifts stops. origin has the fields of their events that say who asked.
func (t *transition) setStops(all []SetStop, origin Event) *Refusal {
	for _, c := range all {
		level := levelDrift
		if c.Fleet {
			level = levelFailover
		}
		if refused := t.requireLevel(level); refused != nil {
			return refused
		}
		if err := CheckStopReason(c.Reason); err != nil {
			return refuse(Invalid, "%s: %v", c.Instance, err)
		}
		in, ok := t.Instances.Get(string(c.Instance))
		switch {
		case !ok || in.UUID != c.UUID:
			return refuse(Stale, "%s is not %s in the record", c.UUID, c.Instance)
		case c.Lift:
			t.liftStop(in.Address, origin, "it is to run again")
		default:
			stop := &RecordedStop{By: origin.By, Reason: c.Reason, At: t.Time, Hard: c.Hard, Fleet: c.Fleet}
			t.putStop(in, stop, origin, "its stop is recorded"+strings.ReplaceAll(stop.why(), "`", "'"))
		}
	}
	return nil
}

// liftStop ends the recorded stop of an address, if it has one.
func (t *transition) liftStop(a spec.Address, origin Event, why string) {
	if in, ok := t.Instances.Get(string(a)); ok && in.RecordedStop != nil {
		t.putStop(in, nil, origin, "its recorded stop has ended: "+why)
		t.releaseStoppedDisks(in)
	}
}

// putStop is the only way to change the stop of a recorded instance, because setInstance preserves it.
func (t *transition) putStop(old *Instance, stop *RecordedStop, e Event, message string) {
	in := *old
	in.RecordedStop = stop
	t.replaceInstance(&in)
	e.Kind, e.Address, e.Message = "instance", in.Address, message
	t.addEvent(e)
}

// isStoppedBySpec reports whether the block of an instance says "stopped".
func (st State) isStoppedBySpec(a spec.Address) bool {
	return st.Desired != nil && st.Desired.Index.Instances[a] != nil &&
		st.Desired.Index.Instances[a].State == spec.Stopped
}

// endAgreedStops follows a new spec. Once a block says "stopped" too, it is the block that decides again.
func (t *transition) endAgreedStops() {
	if t.Level < levelDrift {
		return
	}
	for _, in := range t.RecordedStops() {
		if t.isStoppedBySpec(in.Address) && !in.StopBindsTenant() {
			t.liftStop(in.Address, Event{}, `its block says state = "stopped" too`)
		}
	}
}

// stopAfterCreate returns the stop of the instance that op brings into the record. Shelving and the trash
// preserve one, and one that binds a tenant also passes to a successor.
func (t *transition) stopAfterCreate(op *Operation) *RecordedStop {
	returns := op.Kind == Unshelve || op.Kind == Undelete && t.Level >= levelFailover
	if op.Build.StopBindsTenant() || returns && !t.isStoppedBySpec(op.Instance) {
		return op.Build.RecordedStop
	}
	return nil
}

// liftStopForClient ends the recorded stop of a server that a client of the API starts.
func (t *transition) liftStopForClient(c *PutObjects, a spec.Address) *Refusal {
	if in, _ := t.Instances.Get(string(a)); in.StopBindsTenant() && !c.ByFleet {
		return refuse(WrongPhase, "%s was %s; %s", a, in.RecordedStop, OnlyFleetEnds)
	}
	t.liftStop(a, Event{By: c.By, Request: c.Request, From: c.From}, "it is to run again")
	return nil
}

// withCurrentHost returns a pending stop with the host that its guest is on now, if the guest is to be off wherever it
// is. The stop may have waited for a migration, which can end on either host.
func (t *transition) withCurrentHost(op *Operation) *Operation {
	if op.Action != Stop || t.Level < levelDrift {
		return op
	}
	if in, ok := t.Instances.Get(string(op.Instance)); ok && (in.RecordedStop != nil || t.isStoppedBySpec(in.Address)) {
		op = new(*op)
		op.From = in.Host
	}
	return op
}

// checkNotStopped refuses to bring up a guest that was stopped after the operation was planned.
func (t *transition) checkNotStopped(op *Operation) *Refusal {
	in, ok := t.Instances.Get(string(op.Instance))
	if !ok || in.RecordedStop == nil || op.Action != StartUp && op.Action != Reboot && op.Action != Resume {
		return nil
	}
	return refuse(WrongPhase, "%s was %s; %s ends that", in.Address, in.RecordedStop,
		advise.Command("start %s", in.Address))
}
