package apply

import (
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/planning"
	"github.com/novaplan/novaplan/spec"
)

// Options are the flags of apply and destroy.
type Options struct {
	planning.Options
	AutoApprove    bool
	Parallelism    int
	ParallelismSet bool // Parallelism was given explicitly
	Message        string
	AsApplied      bool   // of a one-off event: the spec that was applied last counts, not the files
	Purge          bool   // of a destroy: nothing is kept in the trash
	confirmed      bool   // it is the rest of something that a person has confirmed as a whole
	ConfirmName    string // the name that confirms it
}

// askCovers reports whether something is asked of an instance, or of its whole block.
func askCovers(address string, ask wire.Ask) bool {
	return ask.Instance == address || ask.Instance == string(spec.Address(address).Block())
}

// isImplicitlyApproved reports whether a plan touches no more than the instances that were named one by one: then
// naming them was the word for it, unless what is on their disks goes, or some of it can't be done.
func (f *Options) isImplicitlyApproved(plan *wire.Plan) bool {
	if plan.Blocked() && !f.AllowPartial {
		return false
	}
	touched := map[string]bool{}
	for i := range plan.Changes {
		if a := plan.Changes[i].Address; strings.HasPrefix(a, "instance") &&
			(plan.Changes[i].Action != "continue" || plan.Changes[i].Interrupts) {
			touched[a] = true
		}
	}
	for _, ask := range f.Asks {
		if ask.Action != "rebuild" && ask.Action != "revert" {
			delete(touched, ask.Instance)
		}
	}
	return len(f.Asks) > 0 && len(touched) == 0
}

// filterInstances keeps what a one-off event was asked of; all when there is none.
func (f *Options) filterInstances(instances []wire.Instance) []wire.Instance {
	if len(f.Asks) == 0 {
		return instances
	}
	return slices.DeleteFunc(slices.Clone(instances), func(in wire.Instance) bool {
		return !slices.ContainsFunc(f.Asks, func(ask wire.Ask) bool { return askCovers(in.Address, ask) })
	})
}

// WarnParallelism says that a number of operations at once has no effect where another process does the work.
func WarnParallelism(c *cli.Context, worker string) {
	c.Notef("Warning: -parallelism has no effect here: %s does the work, as many operations at once as the spec's "+
		"migration and update blocks allow", worker)
}
