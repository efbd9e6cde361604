// Package firstspec writes spec files for hosts and guests that exist: the text of `novaplan init` and `novaplan
// adopt`. Every block says in a comment where its values came from. It does no I/O. Begin with [New], [Add] and
// [AddAppliances].
package firstspec

import (
	"slices"

	"github.com/novaplan/novaplan/reconcile/disk/foreign"
	"github.com/novaplan/novaplan/reconcile/observe/discover"
	"github.com/novaplan/novaplan/spec"
)

// File is a spec file to write.
type File struct {
	Name string
	Text []byte
}

// Draft holds the generated spec files and the messages about them.
type Draft struct {
	Files      []File
	Adoptions  []Adoption
	Imports    []Import
	LeftAlone  []string       // a sentence for each domain or appliance
	Unfinished []spec.Address // the blocks that the user must complete
	Warnings   []string
	Created    spec.Address // the first instance of hosts that have no guest to adopt
}

// Adoption is a guest that has got a block.
type Adoption struct {
	Address spec.Address
	Host    string
	State   spec.Power
	Can     string   // the operations that the guest supports
	Notes   []string // its obstacles with their remedies, and other tools that manage it
}

// Choices holds the user's options for a new folder, and the defaults found on this machine.
type Choices struct {
	Zones      map[string]string // by the name of a host's target
	Image      string            // a URL, or a path from the folder
	Subnets    []Subnet
	Appliances Appliances
	PublicKey  string
	KeyFile    string // where PublicKey was found
	// CanRead reports whether this machine has a host's file at the same path.
	CanRead func(h *discover.Host, file string) bool
}

// writer is one run of New or Add.
type writer struct {
	Draft
	cardNetworks []string // the networks that the cards of the appliances are on
	lacks        foreign.Hosts

	fleet *discover.Fleet
	// spec is the folder's, with the blocks that were written so far. Its hosts are parallel to fleet.Hosts.
	spec   spec.Spec
	labels labels

	hosts, pools, networks, flavors, instances text
}

// New returns the files of a new folder. Its first plan adopts every guest that may be adopted, or else creates one.
func New(fleet *discover.Fleet, choices Choices) (*Draft, error) {
	w := &writer{fleet: fleet, labels: labels{}}
	w.writeHosts(choices.Zones)
	guests := w.choose(func(*discover.Guest) bool { return true })
	w.writePools()
	w.writeSubnets(choices.Subnets)
	w.draftRawPools(guests)
	w.writeInstances(guests)
	w.writeCommonNetworks()
	images, starter := w.writeStarter(choices, len(guests)+len(choices.Appliances.Machines) == 0)
	if err := w.writeAppliances(choices.Appliances); err != nil {
		return nil, err
	}
	hosts, err := file("hosts.np.hcl", &w.hosts, &w.pools, &w.networks, images)
	if err != nil {
		return nil, err
	}
	instances, err := file("instances.np.hcl", &w.flavors, &w.instances, starter)
	w.Files = []File{hosts, instances}
	return &w.Draft, err
}

// Folder is a folder to which guests are added.
type Folder struct {
	Spec   *spec.Spec
	Blocks []spec.Address // all its blocks, including those without elements
	File   string         // the name of the new file
}

// Add returns one more file for a folder, with the wanted guests and the blocks that they need and the folder lacks.
// The names of the fleet's targets are those of the folder's hosts. There is no file if there is nothing to adopt.
func Add(fleet *discover.Fleet, to Folder, wanted func(*discover.Guest) bool) (*Draft, error) {
	w := &writer{fleet: fleet, spec: *to.Spec, labels: usedLabels(to)}
	w.spec.Hosts = nil
	for _, h := range fleet.Hosts {
		i := slices.IndexFunc(to.Spec.Hosts, func(s spec.Host) bool { return s.Name == h.Target.Name })
		w.spec.Hosts = append(w.spec.Hosts, to.Spec.Hosts[i])
	}
	w.spec.Pools, w.spec.Flavors = slices.Clone(w.spec.Pools), slices.Clone(w.spec.Flavors)
	w.spec.Networks = slices.Clone(w.spec.Networks)
	guests := w.choose(wanted)
	if len(guests) == 0 {
		return &w.Draft, nil
	}
	w.writeMissingPools(guests)
	w.draftRawPools(guests)
	w.writeInstances(guests)
	added, err := file(to.File, &w.pools, &w.networks, &w.flavors, &w.instances)
	w.Files = []File{added}
	return &w.Draft, err
}

// usedLabels returns the addresses that a new block must not have. Names count too, since a label is a name by default.
func usedLabels(folder Folder) labels {
	used, s := labels{}, folder.Spec
	for _, a := range folder.Blocks {
		used[a] = true
	}
	for _, m := range s.Moved {
		used[m.From.Block()] = true
	}
	for _, r := range s.Removed {
		used[r.From.Block()] = true
	}
	for i := range s.Instances {
		used[spec.NewAddress("instance", s.Instances[i].Name)] = true
	}
	for i := range s.Flavors {
		used[spec.NewAddress("flavor", s.Flavors[i].Name)] = true
	}
	for i := range s.Networks {
		used[spec.NewAddress("network", s.Networks[i].Name)] = true
	}
	for i := range s.Volumes {
		used[spec.NewAddress("volume", s.Volumes[i].Name)] = true
	}
	for i := range s.Pools {
		used[spec.NewAddress("pool", s.Pools[i].Name)] = true
	}
	return used
}

// choose returns the wanted guests that may be adopted, and names the others. It is silent about the fleet's own.
func (w *writer) choose(wanted func(*discover.Guest) bool) (guests []*discover.Guest) {
	var shared []string
	for _, p := range w.spec.Pools {
		if p.Shared {
			shared = append(shared, spec.CanonicalPath(p.Path))
		}
	}
	written := map[string]bool{}
	for i := range w.spec.Instances {
		if adopt := w.spec.Instances[i].Adopt; adopt != nil {
			written[adopt.UUID] = true
		}
	}
	refusals := w.fleet.Refusals(shared)
	for _, h := range w.fleet.Hosts {
		for _, g := range h.Guests {
			why := refusals[g]
			switch {
			case !wanted(g), written[g.Domain.UUID], g.IsStamped() && g.Domain.Stamp.Fleet == w.spec.Fleet:
				continue
			case g.IsStamped():
				why = "it belongs to novaplan's fleet " + quote(g.Domain.Stamp.Fleet)
			case h.Claim.Cluster != "" && h.Claim.Fleet != w.spec.Fleet:
				why = "its host is claimed by novaplan's fleet " + quote(h.Claim.Fleet)
			case why == "":
				guests = append(guests, g)
				continue
			}
			w.LeftAlone = append(w.LeftAlone, g.Domain.Name+" on "+w.hostOf(h).Name+": "+why)
		}
	}
	return guests
}

func (w *writer) hostOf(h *discover.Host) *spec.Host {
	return &w.spec.Hosts[slices.Index(w.fleet.Hosts, h)]
}

// hostList names hosts in a sentence.
func (w *writer) hostList(hosts []*discover.Host) string {
	if len(hosts) == len(w.fleet.Hosts) && len(hosts) > 1 {
		return "all hosts"
	}
	var names []string
	for _, h := range hosts {
		names = append(names, w.hostOf(h).Name)
	}
	return list(names)
}
