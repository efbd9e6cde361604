package state

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/internal/mutant"
	"github.com/novaplan/novaplan/spec"
)

// FenceStage is how far the fencing of a host has come.
type FenceStage string

// The stages. Only a host that is up takes instances.
const (
	HostUp        FenceStage = "up"
	HostSuspect   FenceStage = "suspect"   // its libvirt hasn't answered for the spec's patience; its guests may run
	HostFencing   FenceStage = "fencing"   // its power may go off at any time
	HostFenced    FenceStage = "fenced"    // its guests were proven dead, and it has given no sign of life since
	HostReturning FenceStage = "returning" // it may be on, and hasn't been checked yet
)

// nextFenceStages lists the stages that may follow each. A stage follows itself with a new reason or attempt.
var nextFenceStages = map[FenceStage][]FenceStage{
	HostUp:        {HostSuspect, HostFencing},
	HostSuspect:   {HostSuspect, HostFencing, HostReturning, HostUp},
	HostFencing:   {HostFencing, HostFenced, HostReturning},
	HostFenced:    {HostFenced, HostReturning},
	HostReturning: {HostReturning, HostSuspect, HostFencing, HostUp},
}

// Fencing is the progress of a host from its silence to its return.
type Fencing struct {
	Version uint64     `json:"version"` // the index of the entry that wrote it
	Epoch   uint64     `json:"epoch"`   // of the leader that wrote it
	URI     string     `json:"uri"`     // of the machine that it is about
	Stage   FenceStage `json:"stage"`
	Since   time.Time  `json:"since"`           // of the stage
	Waits   string     `json:"waits,omitempty"` // why the host doesn't get further
	// Proof lists the IDs of the devices that proved a fenced host's guests dead. It is empty after an operator's word.
	Proof []string `json:"proof,omitempty"`
	// Switched is set from the stage HostFencing on, until the host is up.
	Switched bool        `json:"switched,omitempty"`
	Steps    []FenceStep `json:"steps,omitempty"` // the newest, in order
}

// FenceStep is a step of a Fencing, with its evidence.
type FenceStep struct {
	At       time.Time  `json:"at"`
	Stage    FenceStage `json:"stage"`
	Evidence string     `json:"evidence"`
	By       string     `json:"by"`
}

const maxFenceSteps = 12

// EventFencing is the kind of the events about fencing. Their messages begin with the stage or "device", and a colon.
const EventFencing = "fencing"

// FencingOf returns the fencing of the machine that a block describes. The block may be nil.
func (st State) FencingOf(h *spec.Host) Fencing {
	if h != nil {
		if recorded, ok := st.Hosts.Get(string(h.Address)); ok && recorded.Fencing != nil && recorded.Fencing.URI == h.URI {
			return *recorded.Fencing
		}
	}
	return Fencing{Stage: HostUp}
}

// HostFencing is FencingOf for a host of st.Desired.
func (st State) HostFencing(address spec.Address) Fencing {
	return st.FencingOf(st.Desired.host(address))
}

// SetFencing takes a host to a stage, or says why it stays in one.
type SetFencing struct {
	Host     spec.Address `json:"host"`
	URI      string       `json:"uri"`
	Version  uint64       `json:"version"` // of the Fencing that the proposer read
	Epoch    uint64       `json:"epoch"`
	Stage    FenceStage   `json:"stage"`
	Evidence string       `json:"evidence,omitempty"` // adds a step
	Waits    string       `json:"waits,omitempty"`
	Proof    []string     `json:"proof,omitempty"`
	By       string       `json:"by"`
}

func (t *transition) setFencing(c *SetFencing) *Refusal {
	f := t.HostFencing(c.Host)
	if refused := t.checkFenceStep(c, f); refused != nil {
		return refused
	}
	if f.Stage != c.Stage {
		f.Since, f.Proof = t.Time, c.Proof
	}
	f.Version, f.Epoch, f.URI, f.Stage, f.Waits = t.Index, c.Epoch, c.URI, c.Stage, c.Waits
	f.Switched = c.Stage == HostFencing || f.Switched && c.Stage != HostUp
	if c.Evidence != "" {
		kept := f.Steps[max(0, len(f.Steps)+1-maxFenceSteps):]
		f.Steps = append(slices.Clip(kept), FenceStep{At: t.Time, Stage: c.Stage, Evidence: c.Evidence, By: c.By})
	}
	h := t.hostCopy(c.Host)
	h.Fencing = &f
	if c.Stage == HostUp {
		h.Fencing = nil
	}
	if c.Stage == HostReturning || c.Stage == HostUp {
		h.FenceChecks = withLeaseUnchecked(h.FenceChecks)
	}
	t.Hosts = t.Hosts.With(string(c.Host), h)
	if h.NoAutostart {
		t.expireNoAutostart()
	}
	if text := strings.Trim(c.Evidence+"; "+c.Waits, "; "); text != "" {
		t.addEvent(Event{Kind: EventFencing, Address: c.Host, By: c.By, Message: string(c.Stage) + ": " + text})
	}
	return nil
}

func (t *transition) checkFenceStep(c *SetFencing, was Fencing) *Refusal {
	if refused := cmp.Or(t.requireLevel(levelTeams), t.checkMachine(c.Host, c.URI)); refused != nil {
		return refused
	}
	isProof := c.Stage == HostFenced && was.Stage != HostFenced
	switch {
	case c.Epoch != t.entry.Term, isProof && c.Epoch != was.Epoch && !mutant.TrustOldLeader:
		return refuse(WrongEpoch, "another leader was elected while %s was being fenced", c.Host)
	case c.Version != was.Version:
		return refuse(Stale, "%s has become %s meanwhile", c.Host, was.Stage)
	case !slices.Contains(nextFenceStages[was.Stage], c.Stage), c.Stage == HostUp && was.Switched && was.Stage != HostReturning:
		return refuse(WrongPhase, "%s is %s, and can't become %s", c.Host, was.Stage, c.Stage)
	case c.Stage != was.Stage && c.Evidence == "":
		return refuse(Invalid, "%s can't become %s without evidence", c.Host, c.Stage)
	}
	return nil
}

// checkMachine refuses a command about a host whose block has left the spec, or names another machine by now.
func (t *transition) checkMachine(address spec.Address, uri string) *Refusal {
	if _, known := t.Hosts.Get(string(address)); !known {
		return refuse(Unknown, "%s was never looked at", address)
	}
	if h := t.Desired.host(address); h == nil || h.URI != uri {
		return refuse(Stale, "the block of %s has changed meanwhile", address)
	}
	return nil
}
