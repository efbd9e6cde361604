package state

import (
	"time"

	"github.com/novaplan/novaplan/spec"
)

// Placement says how an instance came to its host. It outlives the operation.
type Placement struct {
	At       time.Time    `json:"at"` // when the instance arrived
	Action   Action       `json:"action"`
	From     spec.Address `json:"from,omitempty"`
	Reason   Reason       `json:"reason"`
	Request  string       `json:"request,omitempty"`
	Decision *Decision    `json:"decision,omitempty"` // nil if none was recorded
}

// Decision holds the filter results and weights by which the scheduler chose a host. Hosts have the names that they had
// then.
type Decision struct {
	Host       string      `json:"host"`
	Candidates int         `json:"candidates"`
	Rejections []Rejection `json:"rejections,omitempty"` // of the filters that removed a host, in order
	Best       []Weighed   `json:"best,omitempty"`       // the heaviest few and Host, in order of weight
}

// Rejection counts the hosts that a filter removed.
type Rejection struct {
	Filter  string `json:"filter"`
	Hosts   int    `json:"hosts"`
	Example string `json:"example"` // one of them, with its reason
}

// Weighed is a host that passed all filters.
type Weighed struct {
	Host   string       `json:"host"`
	Weight float64      `json:"weight"`
	Parts  []WeightPart `json:"parts,omitempty"`
}

// WeightPart is one weigher's share of a weight: Normalized times Multiplier.
type WeightPart struct {
	Weigher    string  `json:"weigher"`
	Raw        float64 `json:"raw"`
	Normalized float64 `json:"normalized"`
	Multiplier float64 `json:"multiplier"`
}

// recordPlacement remembers an operation that has brought its instance to a host.
func (t *transition) recordPlacement(op *Operation) {
	if t.Level < levelMaintenance || !op.Brings() && op.Action != Migrate {
		return
	}
	if in, ok := t.Instances.Get(string(op.Instance)); ok {
		t.Placements = t.Placements.With(in.UUID, &Placement{
			At: t.Time, Action: op.Action, From: op.From, Reason: op.Reason, Request: op.Request, Decision: op.Decision,
		})
	}
}
