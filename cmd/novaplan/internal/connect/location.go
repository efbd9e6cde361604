package connect

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/backend"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Location says where the record of a spec is, and whether its hosts are simulated.
type Location struct {
	Dir          string // the spec's folder
	Fleet        string // the fleet named in the spec
	Simulate     bool
	IsRehearsal  bool                 // -simulate has replaced the spec's real hosts
	hostless     bool                 // the spec has no hosts, so it fits either mode
	command      string               // the subcommand, as shown to other processes
	version      string               // the version of this binary
	Networks     []hypervisor.Network // the networks that simulated hosts have
	FolderStatus func() *wire.Folder  // set while the folder is watched

	Server *Target // nil if the record is in Dir

	Loader *specdir.Loader // has the variables for finding the folder's stack; may be nil
	stack  specdir.Stack   // the spec's stack, if the spec is at hand
	cli    *cli.Context
}

// NewLocation returns the location of the real record in dir, as used by the named command.
func NewLocation(c *cli.Context, dir, command string) Location {
	return Location{Dir: dir, command: command, version: c.Build.Version, cli: c}
}

// SetStack points the location at the stack of s.
func (l *Location) SetStack(s *spec.Spec) {
	l.stack, l.hostless = specdir.Stack{Name: s.Stack, Hostless: s.Tenant}, s.Tenant
}

// Stack returns the name that SetStack has set.
func (l Location) Stack() string { return l.stack.Name }

// LocateSpec finds the record that a spec belongs to; simulate is the value of -simulate. For a simulation it also
// points the hosts of s at simulated ones. The language has already refused specs that mix both kinds of hosts.
func LocateSpec(c *cli.Context, dir string, s *spec.Spec, simulate bool, command string) Location {
	loc := NewLocation(c, dir, command)
	loc.Fleet, loc.Simulate = s.Fleet, simulate || s.Simulated()
	loc.IsRehearsal = simulate && !s.Simulated()
	loc.SetStack(s)
	if len(s.Hosts) == 0 && !simulate { // Without hosts, only the record shows which kind they were.
		loc.Simulate, loc.hostless = loc.HasOnlySimulation() && !s.Tenant, true
	}
	if loc.Simulate {
		loc.SimulateHosts(s)
	}
	if !simulate {
		loc.Server = ServerOfSpec(c, dir)
	}
	return loc
}

// Locate finds the record of a folder without reading its spec; simulate is the value of -simulate. It falls back to a
// simulation's record if there is no real one.
func Locate(c *cli.Context, dir string, simulate bool, command string) Location {
	loc := NewLocation(c, dir, command)
	loc.Simulate = simulate
	if !simulate {
		loc.Server = ServerOf(c, dir)
		loc.Simulate = loc.HasOnlySimulation()
	}
	return loc
}

// RecordDir returns the folder of the record. A simulation has its own, so that it cannot affect the real one.
func (l Location) RecordDir() string {
	if l.Simulate {
		return filepath.Join(l.Dir, ".novaplan", "sim")
	}
	return filepath.Join(l.Dir, ".novaplan")
}

// HasOnlySimulation reports whether the location is for real hosts although only a simulation was ever applied there.
func (l Location) HasOnlySimulation() bool {
	simulation := l
	simulation.Simulate = true
	return l.Server == nil && !l.Simulate && !cluster.Exists(l.RecordDir()) && cluster.Exists(simulation.RecordDir())
}

// Mode returns whether the hosts are real or simulated.
func (l Location) Mode() state.Mode {
	if l.Simulate {
		return state.Sim
	}
	return state.Real
}

// checkExists returns an error if the location has neither a server nor a record.
func (l Location) checkExists(ctx context.Context) error {
	if l.Server != nil || cluster.Exists(l.RecordDir()) {
		return nil
	}
	if l.cli != nil && specdir.HasSpec(l.Dir) && l.findStack(ctx).Hostless {
		return noServerError()
	}
	dir := l.Dir
	if dir == "." {
		dir = "this folder"
	}
	return &wire.Error{
		Code: wire.CodeNotFound, Message: "nothing was ever applied from " + dir,
		Detail: append([]string{"Name the folder of a spec, or a server with -addr."}, AdviseOnLogins()...),
	}
}

// backendConfig describes the hosts that belong to the record.
func (l Location) backendConfig(clusterID string) backend.Config {
	return backend.Config{
		ClusterID: clusterID, Mode: l.Mode(), SimDir: filepath.Join(l.RecordDir(), "hosts"), Networks: l.Networks,
		Backups: backup.Folders{Root: l.Dir, Anywhere: true},
	}.ForCommand(l.cli)
}

// SimulateHosts gives every host of s a simulated URI, and adds the networks that s uses to the location.
func (l *Location) SimulateHosts(s *spec.Spec) {
	for i := range s.Hosts {
		h := &s.Hosts[i]
		h.URI, h.PeerURI = "sim://"+h.Name, ""
	}
	l.Networks = append(l.Networks, reconcile.NetworksOf(s)...)
	slices.SortFunc(l.Networks, func(a, b hypervisor.Network) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
	})
	l.Networks = slices.Compact(l.Networks)
}
