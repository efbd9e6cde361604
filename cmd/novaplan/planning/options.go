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

// Options are the flags that plan, apply and destroy have in common.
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

func (f *Options) ToWire() wire.Options {
	return wire.Options{
		AllowPartial: f.AllowPartial, Target: f.Target, Exclude: f.Exclude, Destroy: f.Destroy, Asks: f.Asks,
	}
}
