package state

import (
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/stack"
)

// Desired is the applied spec, with the indexes that decisions need. It has the blocks of all stacks.
type Desired struct {
	Spec  *spec.Spec
	Index *spec.Index
	// Base is the revision that an unapproved proposal would replace. It is nil in the record itself.
	Base *Desired
	// Unclear holds, for a proposal, the requested instances whose addresses are ambiguous, each with the reason.
	Unclear map[spec.Address]string
	// Unselected is, for a proposal with targets or exclusions, the spec that it would be without them.
	Unselected *spec.Spec
	// Proposal says, for a proposal, whose it is and how it compares with the record.
	Proposal *Proposal

	policies      map[spec.Address]Effective // by host, where they differ from the fleet's
	interruptions map[spec.Address]int       // interruptions allowed at once, by block or group
	scopes        updateScopes
	members       map[spec.Address][]spec.Address // by server group, in spec order
	// namedBy lists the instances that name another in same_host or different_host, and those that are in a security
	// group which a rule names.
	namedBy map[spec.Address][]spec.Address
}

// Proposal describes the new spec of one stack.
type Proposal struct {
	Tenant    string
	Conflicts []stack.Conflict
	Before    QuotaUsage // without the proposal; nil if there are no quotas
	// Refused is what the quota doesn't allow, and Tolerated what it doesn't allow but the stack has already.
	Refused, Tolerated []stack.Conflict
	// Replaces is the whole applied spec. Unlike Desired.Base, it doesn't follow the proposal's moved blocks.
	Replaces *spec.Spec
	// Transfers are the guests that it gives to other stacks.
	Transfers []Transfer
}

// NewDesired indexes s, which must not change afterwards.
func NewDesired(s *spec.Spec) *Desired {
	d := indexSpec(s)
	d.scopes = newUpdateScopes(d)
	return d
}

// afterClientsEdit is NewDesired for a spec that differs from d's only in a stack of the API. The servers of clients
// share no scope, so the scopes stay; see State.UpdateScope.
func (d *Desired) afterClientsEdit(s *spec.Spec) *Desired {
	next := indexSpec(s)
	if d != nil {
		next.scopes = d.scopes
	}
	return next
}

func indexSpec(s *spec.Spec) *Desired {
	d := &Desired{Spec: s, Index: spec.NewIndex(s), policies: hostPolicies(s), namedBy: findNamers(s),
		interruptions: map[spec.Address]int{}, members: map[spec.Address][]spec.Address{}}
	for i := range s.Groups {
		if g := &s.Groups[i]; g.Update != nil {
			d.interruptions[g.Address] = g.Update.Interruptions()
		}
	}
	for i := range s.Instances {
		in := &s.Instances[i]
		if in.Update != nil {
			d.interruptions[in.Address.Block()] = in.Update.Interruptions()
		}
		if in.Group != "" {
			d.members[in.Group] = append(d.members[in.Group], in.Address)
		}
	}
	return d
}

// SizeOf returns the resources that an instance of the spec needs. If the flavor sets no disk size, the image's
// min_disk counts: nothing more is known before the image is fetched.
func (d *Desired) SizeOf(in *spec.Instance) Size {
	f := d.Index.Flavors[in.Flavor]
	if f == nil {
		return Size{}
	}
	s := Size{
		VCPUs: f.VCPUs, MemoryMiB: int64(f.RAM), DiskMiB: int64(f.Disk),
		EphemeralMiB: int64(f.Ephemeral), SwapMiB: int64(f.Swap),
	}
	if in.BootVolume() != "" {
		s.DiskMiB = 0
	} else if image := d.Index.Images[in.Image]; s.DiskMiB == 0 && image != nil {
		s.DiskMiB = int64(image.MinDisk)
	}
	return s
}

// Interruptions returns the max_parallel of a block or group. The limit in force is State.UpdateLimit.
func (d *Desired) Interruptions(block spec.Address) int {
	if d != nil {
		if n, ok := d.interruptions[block]; ok {
			return n
		}
	}
	return 1
}

// Parallel returns how many migrations may be under way: with one host at either end, and in total.
func (d *Desired) Parallel() (perHost, total int) {
	perHost, total = DefaultParallelPerHost, DefaultParallelTotal
	if d != nil && d.Spec != nil {
		override(&perHost, d.Spec.Migration.ParallelPerHost)
		override(&total, d.Spec.Migration.ParallelTotal)
	}
	return perHost, total
}

// Group returns the server group of an instance of the spec, or nil.
func (d *Desired) Group(instance spec.Address) *spec.ServerGroup {
	if d == nil || d.Index == nil {
		return nil
	}
	in := d.Index.Instances[instance]
	if in == nil || in.Group == "" {
		return nil
	}
	return d.Index.Groups[in.Group]
}

// Members returns the instances of the spec that are in a server group, in spec order. The caller must
// not change them.
func (d *Desired) Members(group spec.Address) []spec.Address { return d.members[group] }
