package placement

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/compat"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
)

// Request holds the requirements that an instance has of a host.
type Request struct {
	Instance spec.Address
	Wanted   *spec.Instance // its block, for a policy of the spec's own; may be nil
	Stack    string         // the name of its stack, likewise
	Size     state.Size
	Flavor   *spec.Flavor
	Image    *spec.Image
	Zone     string       // name, "" for any
	Host     spec.Address // pinned there, "" for anywhere
	Pool     state.Pool   // Path "" for the host's default
	Networks []*spec.Network
	Group    *spec.ServerGroup // nil for none
	Volumes  []Volume
	Filtered bool   // one of its NICs has port security
	Tagged   bool   // one of its NICs NeedsBridgeTags
	Returns  bool   // it is undeleted, so its disks are in the pool already
	Moves    bool   // it exists and is leaving its host
	SPICE    bool   // it needs a QEMU that has SPICE
	Built    *Built // nil if it is new or every host can run it; equal values share one pointer

	// Reliances are what a host must enforce for its NICs. They may be left out if all hosts enforce everything.
	Reliances []observed.Reliance

	Existing bool  // its disks exist; see state.Room.Existing
	InPlace  bool  // its disks stay where they are, in a shared pool, and need no room
	Data     *Data // what a move copies; nil if that is unknown, or certain to fit where its disks do

	Replica   *Replica // nil unless a move can make that the instance's disks
	FailsOver bool     // it is lost, and Host is that of its replica

	Hardware compat.Hardware // the devices and firmware that it asks for
	Machine  string          // the machine type that a new instance asks for; "" for any

	LargeQueues bool // it moves live from a host that HasLargeQueues

	SparesDevices bool    // some hosts offer PCI devices
	Demand        *Demand // for NUMA cells, dedicated CPUs, huge pages and PCI devices

	SameHost      []spec.Address // instances
	DifferentHost []spec.Address
	Tried         []spec.Address // hosts that failed for this placement
	// Barred holds the hosts that can't take this very guest, each with the reason.
	Barred map[spec.Address]string

	CPU CPUNeeds
}

// Occupant returns the resources that the instance takes once it is placed.
func (r *Request) Occupant() Occupant {
	o := Occupant{Instance: r.Instance, Size: r.Size, Pool: r.Pool, Demand: r.Demand, Data: r.Data, inPlace: r.InPlace}
	o.Replica = r.Replica
	if r.Group != nil {
		o.Group = r.Group.Address
	}
	return o
}

// wantedDiskMiB returns the room that the instance's own disks need in their pool.
func (r *Request) wantedDiskMiB() int64 {
	if r.InPlace {
		return 0
	}
	return r.Size.TotalDiskMiB()
}

// facts is the comparable part of a request. Requests with equal facts share cached answers, so every field that a
// filter reads must be represented here, unless classKey or isIndexable covers it.
type facts struct {
	size     state.Size
	flavor   *spec.Flavor
	image    *spec.Image
	zone     string
	host     spec.Address
	pool     state.Pool
	networks string
	tried    string
	barred   spec.Address // the instance, if it has hosts of its own to avoid
	volumes  string
	built    *Built
	needs    hostNeeds
	hardware compat.Hardware
	machine  string
	cpu      CPUNeeds
	demand   string
	returns  bool
	existing bool
	inPlace  bool
	data     string
	replica  string
	spares   bool
	relies   string
}

// hostNeeds are the features that a host either has or lacks.
type hostNeeds struct{ spice, largeQueues, tags, filters bool }

func (r *Request) facts() facts {
	f := facts{
		size: r.Size, flavor: r.Flavor, image: r.Image, zone: r.Zone, host: r.Host, pool: r.Pool, built: r.Built,
		needs:    hostNeeds{spice: r.SPICE, largeQueues: r.LargeQueues, tags: r.Tagged, filters: r.Filtered},
		hardware: r.Hardware, machine: r.Machine, returns: r.Returns, spares: r.SparesDevices,
		existing: r.Existing, inPlace: r.InPlace, cpu: r.CPU, replica: r.Replica.key(),
	}
	if r.Demand != nil {
		f.demand = r.Demand.key
	}
	switch len(r.Networks) {
	case 0:
	case 1:
		f.networks = string(r.Networks[0].Address)
	default:
		var b strings.Builder
		for _, n := range r.Networks {
			b.WriteString(string(n.Address))
			b.WriteByte(0)
		}
		f.networks = b.String()
	}
	for _, n := range r.Reliances {
		f.relies += fmt.Sprintf("%q %t %t ", n.Network.Address, n.Groups, n.Tag)
	}
	if len(r.Barred) > 0 {
		f.barred = r.Instance
	}
	for _, h := range r.Tried {
		f.tried += string(h) + "\x00"
	}
	for _, v := range r.Volumes {
		f.volumes += fmt.Sprintf("%q %q %q %d ", v.Address, v.Host, v.Pool.Path, v.MiB)
	}
	for _, part := range r.Data.all() {
		f.data += fmt.Sprintf("%q %d ", part.pool.Path, part.mib)
	}
	return f
}

// splitList splits a comma-separated list.
func splitList(s string) []string {
	parts := strings.Split(s, ",")
	for i := range parts {
		parts[i] = strings.TrimSpace(parts[i])
	}
	return parts
}
