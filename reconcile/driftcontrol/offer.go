package driftcontrol

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Offer is a spec from a watched folder that has not been approved yet.
type Offer struct {
	Spec *spec.Spec // with its secrets sealed, unless Seal is set
	// Seal, if not nil, returns a copy of the spec with its secrets sealed under the current key. Sealing is deferred
	// because an offer may wait until this member leads, and the key may change meanwhile.
	Seal    func(*spec.Spec) (*spec.Spec, error)
	By      string // the identity that watches the folder
	Message string
	Commit  string    // the folder's git commit, if any
	Folder  string    // the folder that the spec was read from
	Saved   time.Time // when the newest file arrived, regardless of its mtime; zero if unknown
	// Review, if not nil, compares the files' commit with those in the record. It returns their provenance, and the
	// reasons why no part of the plan may be approved automatically.
	Review func(context.Context, state.State, *plan.Plan) (*state.Provenance, []string)
	// Check, if not nil, returns further errors for the offer's plan, beyond the planner's own.
	Check func(*plan.Plan) []plan.Message
	// Done, if not nil, is called with each decision about the offer, or with the error that prevented one.
	Done func(Decision, error)
	// WasInForce is set by the SpecQueue once the spec has come into force. The offer then never replaces another.
	WasInForce bool
	// The SpecQueue sets these too. Superseded is closed at its next Put or Clear: the decision then waits for no
	// download, but otherwise goes on, so that a series of saves can't keep all of them from being applied. Withdrawn
	// is closed at its next Clear, after which no approval or submission may begin.
	Superseded, Withdrawn <-chan struct{}
}

// ErrObsolete means that an offer gets no decision, because it was superseded or withdrawn. Its Done isn't called.
var ErrObsolete = errors.New("the offer is obsolete")

// IsWithdrawn reports whether the source of the offer is no longer followed.
func (o Offer) IsWithdrawn() bool { return isClosed(o.Withdrawn) }

func isClosed(signal <-chan struct{}) bool {
	select {
	case <-signal:
		return true
	default:
		return false
	}
}

// TermsFunc returns the terms on which an offer is decided now. A cutOff that is not empty is a reason against
// approving it automatically.
type TermsFunc func() (policy planner.Policy, cutOff string)

// Decision is the decision about an Offer. If none of Same, Refused, Waiting and Dropped is set, the offer was
// approved.
type Decision struct {
	Plan        *plan.Plan     // may be nil
	Same        bool           // the spec is already in force; with Waiting, what is left of it needs approval
	Refused     []plan.Message // the errors for which no part of the spec can be applied
	Waiting     string         // ID of the pending plan
	WaitReasons []string       // the reasons why the plan needs approval, one clause each
	Dropped     string         // why the pending plan was dropped; usually follows a result with Waiting
	Revision    uint64         // the revision now in force
	Request     string         // request ID of the approval, by which its operations can be followed
	// Operations lists the approved operations and those that were already open.
	Operations []string
}

// DescribeDrop describes a plan that is known to be dropped, with the user and the reason if the history has them.
func DescribeDrop(st state.State, plan string) string {
	text, _ := LastDrop(st, plan)
	return cmp.Or(text, "plan "+plan+" was dropped")
}

// LastDrop describes who last dropped a plan and why, and returns when. The text is empty if the history has no such
// event.
func LastDrop(st state.State, plan string) (text string, at time.Time) {
	last := uint64(0)
	for _, e := range st.History.All() {
		if reason, ok := strings.CutPrefix(e.Message, "plan "+plan+" dropped"); ok && e.Kind == "plan" &&
			e.Seq >= last {
			last, at, text = e.Seq, e.At, "plan "+plan+" was dropped"
			if e.By != "" {
				text += " by " + e.By
			}
			text += reason
		}
	}
	return text, at
}
