package planning

import (
	"context"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// Source says how to read a spec, and whether to try it on simulated hosts.
type Source struct {
	specdir.Loader
	Simulate bool
	// Evaluated, if set, is the folder with Overlay, and Load returns it. It serves only one plan, which seals its spec.
	Evaluated *lang.Folder
	Foreign   bool // others push the files, so that they may read nothing outside their folder or commit
}

// Options select the scope of a plan and how it is shown.
type Options struct {
	Source
	Target, Exclude []string
	Fresh           []string
	Destroy         bool
	Purge           bool // a destroy keeps nothing in the trash
	AllowPartial    bool
	Concise         bool
	Format          string
	JSON            bool
	Asks            []wire.Ask
	MakeRoom        bool
	NoCompare       bool
	Lose, Drain     []string
	Rebalance       *wire.RebalanceOptions
	Roll            *wire.RollOptions
	RestoreAll      *wire.RestoreAll
	EmptyFor        string
	Awaited         []string
	Said            *render.Said // as in render.Options

	comment *comment // set during WithComment
}

// NoteTargets makes the command one about the stack of its targets if all have a prefix, so that it is refused in
// another stack's folder instead of finding nothing to do.
func (o *Options) NoteTargets(c *cli.Context) {
	if !slices.ContainsFunc(o.Target, func(a string) bool { return spec.Address(a).Tenant() == "" }) {
		for _, a := range o.Target {
			c.NoteAddress(a)
		}
	}
}

// ToWire returns the options that the planner needs.
func (o *Options) ToWire() wire.Options {
	return wire.Options{
		AllowPartial: o.AllowPartial, Target: o.Target, Exclude: o.Exclude, Destroy: o.Destroy, Asks: o.Asks,
		MakeRoom: o.MakeRoom, Lose: o.Lose, Drain: o.Drain, Rebalance: o.Rebalance, Roll: o.Roll, Fresh: o.Fresh,
		RestoreAll: o.RestoreAll, EmptyFor: o.EmptyFor, NoCompare: o.NoCompare, Awaited: o.Awaited,
	}
}

// Load is like Loader.Load, with the catalog of the server.
func (s *Source) Load(ctx context.Context, c *cli.Context, dir string) (*lang.Folder, error) {
	if s.Evaluated != nil {
		return s.Evaluated, nil
	}
	return s.withCatalog(c, dir).Load(ctx, c, dir)
}

// EvaluateInChild is like Loader.EvaluateInChild, with the catalog of the server.
func (s *Source) EvaluateInChild(ctx context.Context, c *cli.Context, dir string) (*specdir.Result, *spec.Spec, error) {
	return s.withCatalog(c, dir).EvaluateInChild(ctx, c, dir)
}

func (s *Source) withCatalog(c *cli.Context, dir string) *specdir.Loader {
	l := s.Loader
	l.Catalog, l.KeepCatalog, l.Unconfined = connect.ServerCatalog(c, dir), true, !s.Foreign
	if s.Simulate {
		l.Catalog = connect.SimulationCatalog(dir)
	}
	return &l
}

// beside returns a source for evaluating a spec while ahead reads its record.
func (s *Source) beside(ahead *connect.Preload) *Source {
	with := *s
	with.Background = ahead.AsBackground()
	return &with
}

// Locate finds the record of a folder without loading its spec.
func (s *Source) Locate(c *cli.Context, dir, command string) connect.Location {
	at := connect.Locate(c, dir, s.Simulate, command)
	at.Loader = &s.Loader
	return at
}
