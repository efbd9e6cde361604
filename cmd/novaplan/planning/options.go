package planning

import (
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/specdir"
)

// Source says how to read a spec, and whether to try it on simulated hosts.
type Source struct {
	specdir.Loader
	Simulate bool
}

// Options select the scope of a plan and how it is shown.
type Options struct {
	Source
	Target, Exclude []string
	Destroy         bool
	AllowPartial    bool
	Concise         bool
	Format          string
	JSON            bool
	Asks            []wire.Ask
}

// ToWire returns the options that the planner needs.
func (o *Options) ToWire() wire.Options {
	return wire.Options{
		AllowPartial: o.AllowPartial, Target: o.Target, Exclude: o.Exclude, Destroy: o.Destroy, Asks: o.Asks,
	}
}
