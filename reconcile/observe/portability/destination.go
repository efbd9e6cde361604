package portability

import (
	"context"
	"errors"
	"path"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/spec"
)

// Destination is a host that guests may move to. It lists its domains and networks once, so it serves one plan or
// operation.
type Destination struct {
	Host hypervisor.Host
	// Knows reports whether a file there is novaplan's own matter, which a migration sorts out. It may be nil.
	Knows func(file string) bool
	// Block and Networks say where the NICs of recorded guests are plugged in there. They may be nil.
	Block    *spec.Host
	Networks map[spec.Address]*spec.Network

	survey atomic.Pointer[hypervisor.NetworkSurvey]

	mu      sync.Mutex
	domains []hypervisor.Domain
}

// KnownFiles returns a Destination.Knows for the files that a host has in the trash or as bases, or that a migration of
// another guest is bringing to it.
func KnownFiles(record func() state.State, host spec.Address, except *state.Operation) func(string) bool {
	return func(file string) bool {
		st := record()
		return st.HasInTrash(host, state.Pool{Path: path.Dir(file)}, file) || st.IsBaseOn(host, file) ||
			slices.ContainsFunc(st.Residents(host), func(a spec.Address) bool {
				in, ok := st.Instances.Get(string(a))
				op := st.Busy(a)
				return ok && op != nil && op.Action == state.Migrate && op.To == host &&
					(except == nil || op.ID != except.ID) &&
					slices.ContainsFunc(in.Disks, func(d state.Disk) bool { return d.Path == file })
			})
	}
}

func (d *Destination) listDomains(ctx context.Context) (_ []hypervisor.Domain, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.domains == nil {
		d.domains, err = d.Host.ListDomains(ctx)
	}
	return d.domains, err
}

func (d *Destination) surveyNetworks(ctx context.Context) (hypervisor.NetworkSurvey, error) {
	if known := d.survey.Load(); known != nil {
		return *known, nil
	}
	survey, err := hypervisor.SurveyNetworks(ctx, d.Host)
	if err == nil {
		d.survey.Store(&survey)
	}
	return survey, err
}

// refusals collects obstacles whose Why follows the name of a host.
type refusals []hypervisor.Obstacle

func (r *refusals) add(why, cure string) {
	*r = append(*r, hypervisor.Obstacle{Prevents: hypervisor.CanMove, Why: why, Cure: cure})
}

// ObstaclesAt returns the obstacles to one kind of migration of the guest to a host. Each Why follows the host's name.
// A guest that novaplan made has none: its names are unique, and the planner knows what it needs.
func (g *Guest) ObstaclesAt(ctx context.Context, to *Destination, way state.Kind) ([]hypervisor.Obstacle, error) {
	if !g.Adopted || len(g.Found.Document) == 0 {
		return nil, nil
	}
	var all refusals
	for _, check := range []func(context.Context, *Destination, *refusals) error{
		g.checkNames, g.checkFiles, g.checkLayers, g.checkDevices, g.checkNetworks,
	} {
		if err := check(ctx, to, &all); err != nil {
			return nil, err
		}
	}
	if way == state.Live {
		if err := g.checkMTUs(ctx, to, &all); err != nil {
			return nil, err
		}
	}
	arrival := g.arrival(way)
	documents := [][]byte{g.Found.Document}
	if way == state.Live && g.Found.Running != nil {
		documents = append(documents, g.Found.Running)
	}
	for _, arrival.Document = range documents {
		lacks, err := to.Host.CheckArrival(ctx, arrival)
		if err != nil {
			return nil, err
		}
		for _, o := range lacks {
			if !slices.Contains(all, o) {
				all = append(all, o)
			}
		}
	}
	return all, nil
}

// arrival describes what the guest brings along.
func (g *Guest) arrival(way state.Kind) hypervisor.Arrival {
	a := hypervisor.Arrival{UUID: g.Domain.UUID, Brought: slices.Clone(g.Outdated)}
	if way == state.Cold {
		a.Folders = append(a.Folders, path.Dir(g.Domain.NVRAM))
	}
	if way == state.RestoreElsewhere {
		for _, file := range g.Restorable {
			a.Brought, a.Folders = append(a.Brought, file), append(a.Folders, path.Dir(file))
		}
	}
	for _, d := range g.Found.Disks {
		switch {
		case d.Path == "":
		case !g.IsShared(d.Path):
			a.Brought, a.Folders = append(a.Brought, d.Target), append(a.Folders, path.Dir(d.Path))
		case d.Sample == "": // Only QEMU can read it, so it would seem to be missing on every host.
			a.Brought = append(a.Brought, d.Target)
		}
	}
	return a
}

func (g *Guest) checkNames(ctx context.Context, to *Destination, all *refusals) error {
	domains, err := to.listDomains(ctx)
	for i := range domains {
		switch other := &domains[i]; {
		case other.UUID == g.Domain.UUID:
		case other.Name == g.Domain.Name:
			all.add("has another domain named "+other.Name, "rename one with `virsh domrename` while it is off")
		case other.NVRAM != "" && other.NVRAM == g.Domain.NVRAM:
			all.add("keeps the UEFI variables of domain "+other.Name+" in "+other.NVRAM+" too",
				"give one of them another file")
		}
	}
	return err
}

// checkFiles looks at the paths that the disks would have, which they keep when they are copied.
func (g *Guest) checkFiles(ctx context.Context, to *Destination, all *refusals) error {
	isKnown := func(file string) bool { return to.Knows != nil && to.Knows(file) }
	for _, d := range g.Found.Disks {
		if d.Path == "" || d.Block || g.IsShared(d.Path) || slices.Contains(g.Volumes, d.Path) || isKnown(d.Path) ||
			hypervisor.IsCinderFile(d.Path) { // See cinderObstacles.
			continue
		}
		sample, err := to.Host.SampleFile(ctx, d.Path)
		switch missing := errors.Is(err, hypervisor.ErrNotFound); {
		case missing && !isOwn(d) && len(d.Backing) > 0:
			all.add("lacks the read-only disk "+d.Path+", which has the backing file "+d.Backing[0], "copy both there")
		case missing, isKnown(d.Path): // Another migration may have begun meanwhile.
		case err != nil:
			return err
		case isOwn(d):
			all.add("has a file "+d.Path+" already, which novaplan leaves alone", "rename or remove it there, or, if "+
				"both hosts see the same storage, declare that folder as a pool with shared = true")
		case d.Sample != "" && sample != d.Sample:
			all.add("has another file "+d.Path+", which novaplan leaves alone",
				"make the two equal, or take it out of the guest")
		}
	}
	return nil
}

// checkNetworks looks for the networks of the interfaces that have no block.
func (g *Guest) checkNetworks(ctx context.Context, to *Destination, all *refusals) error {
	for _, n := range g.Found.NICs {
		if n.Source == "" || slices.Contains(g.Plugged, n.MAC) {
			continue
		}
		has, err := to.surveyNetworks(ctx)
		if err != nil {
			return err
		}
		lists := func(kind hypervisor.NetworkKind) bool {
			return slices.Contains(has.Networks, hypervisor.Network{Kind: kind, Name: n.Source, Active: true})
		}
		lacksDevice := has.Devices != nil && !slices.Contains(has.Devices, n.Source)
		if n.Type == "network" && !lists(hypervisor.NetworkLibvirt) ||
			n.Type == "bridge" && !lists(hypervisor.NetworkBridge) && lacksDevice || n.Type == "direct" && lacksDevice {
			all.add("lacks the network "+n.Source+" of the interface "+n.MAC, "make and start it there")
		}
	}
	return nil
}

// Describe words the obstacles of a host in one line, to follow its name.
func Describe(obstacles []hypervisor.Obstacle) (text string) {
	for i, o := range obstacles {
		if i > 0 {
			text += "; it "
		}
		text += o.Why + " (" + o.Cure + ")"
	}
	return text
}
