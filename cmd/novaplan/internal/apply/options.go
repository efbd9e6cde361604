package apply

import (
	"fmt"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/spec"
)

// Options control how a plan is approved and carried out.
type Options struct {
	planning.Options
	AutoApprove    bool
	AllowOlder     bool // files that lack the commit in force may destroy without a question
	AllowDefaults  bool // files that lack variables of the revision in force may do harm without a question
	Parallelism    int
	ParallelismSet bool // Parallelism was given explicitly
	Message        string
	AsApplied      bool   // a one-off event uses the last applied spec and ignores the files
	confirmed      bool   // this plan is part of a purge that the user has already confirmed
	ConfirmName    string // the fleet's name, which confirms a purge without a question
	OriginalsOff   bool   // the user's word that the guests of a lost fleet are off

	Modules   []spec.Address // were named, and stand for some of the Asks
	Edits     *specdir.Edits // are written once the plan is approved; may be nil
	editOnly  bool           // the plan is that of a start, stop or drain; see checkEditOnly
	drains    bool           // the targets are hosts that are to be emptied
	foundBusy bool           // the drain's last plan had to leave guests on them, and waited for their operations
	obstacles []wire.Message // why guests can be neither started nor stopped under the applied spec

	editsRevision uint64         // the revision that the folder had before its edits, or 0 if that is unknown
	powered       []spec.Address // the guests that the plan of those edits has started or stopped
}

// qualifyAsks gives the addresses of one-off events the prefix of the session's stack. All must be of that stack.
func (o *Options) qualifyAsks(s *connect.Session) error {
	for i := range o.Asks {
		ask := &o.Asks[i]
		ask.Instance = s.Qualify(ask.Instance)
		if spec.Address(ask.Instance).Tenant() != s.Tenant {
			kind, name := s.Scope()
			return fmt.Errorf("%s is not of %s %s; one command is about one stack", ask.Instance, kind, name)
		}
	}
	return nil
}

// hasEdits reports whether approving the plan edits the folder.
func (o *Options) hasEdits() bool { return len(o.Edits.Names()) > 0 }

// askCovers reports whether ask names the instance or its block.
func askCovers(address string, ask wire.Ask) bool {
	return ask.Instance == address || ask.Instance == string(spec.Address(address).Block())
}

// isImplicitlyApproved reports whether the plan touches only instances that the user named individually, so that no
// question is needed. That does not apply if disk contents are lost, a protection is weakened, or part of the plan is
// blocked.
func (o *Options) isImplicitlyApproved(plan *wire.Plan) bool {
	if plan.Blocked() && !o.AllowPartial || len(o.Modules) > 0 {
		return false
	}
	touched := map[string]bool{}
	for i := range plan.Changes {
		if len(plan.Changes[i].Weakens) > 0 {
			return false
		}
		if a := plan.Changes[i].Address; spec.Address(a).Kind() == "instance" &&
			(plan.Changes[i].Action != "continue" || plan.Changes[i].Interrupts) {
			touched[a] = true
		}
	}
	for _, ask := range o.Asks {
		if ask.Action == "discard-backup" || ask.Action == "restore" && spec.Address(ask.Instance).Kind() == "volume" {
			return false
		}
		if ask.Action != "rebuild" && ask.Action != "revert" && ask.Action != "restore" {
			delete(touched, ask.Instance)
		}
	}
	return len(o.Asks) > 0 && len(touched) == 0
}

// WarnParallelism warns that -parallelism has no effect because another process, worker, carries out the plan.
func WarnParallelism(c *cli.Context, worker string) {
	c.Notef("Warning: -parallelism has no effect here: %s does the work, with its own limit of operations at once, "+
		"which is 10 for a server", worker)
}
