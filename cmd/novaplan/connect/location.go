package connect

import (
	"cmp"
	"path/filepath"
	"slices"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api"
	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/backend"
	"github.com/novaplan/novaplan/cmd/novaplan/cli"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Location says where the record of a folder is and whether it is about real hosts.
type Location struct {
	Dir          string // of the spec
	Fleet        string // as the spec has it
	Simulate     bool
	hostless     bool                 // the spec has no host that says whether they are simulated
	command      string               // for others who ask what is running
	version      string               // the version of this binary
	Networks     []hypervisor.Network // what simulated hosts have
	FolderStatus func() *wire.Folder  // how the folder stands, while it is watched

	Server *client.Remote // nil: the record is beside the spec

}

// NewLocation returns the location of the real record in dir, as used by the named command.
func NewLocation(c *cli.Context, dir, command string) Location {
	return Location{Dir: dir, command: command, version: c.Build.Version}
}

// LocateSpec finds the record that a spec belongs to; simulate is the value of -simulate. For a simulation it also
// points the hosts of s at simulated ones. The language has already refused specs that mix both kinds of hosts.
func LocateSpec(c *cli.Context, dir string, s *spec.Spec, simulate bool, command string) Location {
	p := NewLocation(c, dir, command)
	p.Fleet, p.Simulate = s.Fleet, simulate || s.Simulated()
	if len(s.Hosts) == 0 && !simulate { // Without hosts, only the record shows which kind they were.
		p.Simulate, p.hostless = p.HasOnlySimulation(), true
	}
	if p.Simulate {
		p.SimulateHosts(s)
	}
	if !simulate {
		p.Server = Server(c)
	}
	return p
}

// Locate finds the record of a folder whose spec isn't needed: the real one, else that of a simulation.
func Locate(c *cli.Context, dir string, simulate bool, command string) Location {
	p := NewLocation(c, dir, command)
	p.Simulate = simulate
	if !simulate {
		p.Server = Server(c)
		p.Simulate = p.HasOnlySimulation()
	}
	return p
}

// RecordDir is the folder of the record: a simulation has its own, so that it can't touch the real one.
func (p Location) RecordDir() string {
	if p.Simulate {
		return filepath.Join(p.Dir, ".novaplan", "sim")
	}
	return filepath.Join(p.Dir, ".novaplan")
}

// HasOnlySimulation: it is asked about real hosts, and all that was ever applied here was a simulation.
func (p Location) HasOnlySimulation() bool {
	simulation := p
	simulation.Simulate = true
	return p.Server == nil && !p.Simulate && !cluster.Exists(p.RecordDir()) && cluster.Exists(simulation.RecordDir())
}

func (p Location) Mode() state.Mode {
	if p.Simulate {
		return state.Sim
	}
	return state.Real
}

// neverApplied is what there is to say of a folder without a record.
func (p Location) checkExists() error {
	if p.Server != nil || cluster.Exists(p.RecordDir()) {
		return nil
	}
	dir := p.Dir
	if dir == "." {
		dir = "this folder"
	}
	return &wire.Error{
		Code: api.CodeNotFound, Message: "nothing was ever applied from " + dir,
		Detail: []string{"Name the folder of a spec, or a server with -addr."},
	}
}

// backendConfig describes the hosts that belong to the record.
func (p Location) backendConfig(clusterID string) backend.Config {
	return backend.Config{
		ClusterID: clusterID, Mode: p.Mode(), SimDir: filepath.Join(p.RecordDir(), "hosts"), Networks: p.Networks,
	}
}

// SimulateHosts gives every host a simulated URI, and the hosts whatever the spec plugs NICs into.
func (p *Location) SimulateHosts(s *spec.Spec) {
	for i := range s.Hosts {
		h := &s.Hosts[i]
		h.URI, h.PeerURI = "sim://"+h.Name, ""
	}
	p.Networks = append(p.Networks, reconcile.NetworksOf(s)...)
	slices.SortFunc(p.Networks, func(a, b hypervisor.Network) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
	})
	p.Networks = slices.Compact(p.Networks)
}
