package adopt

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

const mib = 1 << 20

// guest is a domain that a block wants to adopt, on the host that has it.
type guest struct {
	block  *spec.Instance
	host   *fleet.Host
	domain *observed.Domain
	seen   *observed.Inspection
}

// adopter is one run of Plan.
type adopter struct {
	given  *input.Given
	holds  input.Holds
	hosts  *fleet.Hosts
	future *placement.Fleet
	draft  *draft.Draft

	domains  map[string][]guest      // by UUID
	recorded map[string]spec.Address // instances by UUID
	writers  map[string][]guest      // domains by the paths of their disks
}

// Plan plans the adoptions among the blocks that the record lacks, and returns the other blocks.
func Plan(
	given *input.Given, holds input.Holds, hosts *fleet.Hosts, future *placement.Fleet, out *draft.Draft,
	blocks []*spec.Instance,
) []*spec.Instance {
	adopts := func(in *spec.Instance) bool { return in.Adopt != nil && given.AskFor(in.Address) == nil }
	if !slices.ContainsFunc(blocks, adopts) {
		return blocks
	}
	a := &adopter{given: given, holds: holds, hosts: hosts, future: future, draft: out}
	a.index()
	var others []*spec.Instance
	for _, in := range blocks {
		if !adopts(in) {
			others = append(others, in)
		} else if g, ok := a.find(in); ok {
			a.adopt(g)
		}
	}
	return others
}

func (a *adopter) index() {
	a.domains, a.recorded, a.writers = map[string][]guest{}, map[string]spec.Address{}, map[string][]guest{}
	for _, in := range a.given.State.Instances.All() {
		a.recorded[in.UUID] = in.Address
	}
	for _, h := range a.hosts.All {
		if !h.Reachable {
			continue
		}
		for i := range h.Observed.Domains {
			g := guest{host: h, domain: &h.Observed.Domains[i]}
			g.seen = h.Observed.Inspected[g.domain.UUID]
			a.domains[g.domain.UUID] = append(a.domains[g.domain.UUID], g)
			for _, file := range g.domain.Disks {
				a.writers[file] = append(a.writers[file], g)
			}
		}
	}
}

// refuse reports why a block's guest isn't adopted.
func (a *adopter) refuse(in *spec.Instance, why string, detail ...string) {
	a.draft.Fail(plan.Message{Code: plan.CodeNotAdopted, Address: in.Address, Source: in.Source,
		Summary: fmt.Sprintf("%s can't be adopted: %s", in.Address, why), Detail: detail})
}

func (a *adopter) adopt(g guest) {
	if a.given.Index.Flavors[g.block.Flavor] == nil {
		a.refuse(g.block, fmt.Sprintf("%s is not in the spec", g.block.Flavor))
		return
	}
	b := a.build(g)
	var mismatches []string
	b.NICs, mismatches = a.matchNICs(g)
	if a.refuseDisks(g, b) || a.refuseLeftover(g, b) {
		return
	}
	if mismatches = append(a.compare(g, b), mismatches...); len(mismatches) > 0 {
		a.refuse(g.block, fmt.Sprintf("its block doesn't describe domain %s on %s", g.domain.Name, g.host.Name()),
			append(mismatches, "Adopting changes nothing about a guest. A later apply can.")...)
		return
	}
	a.warn(g)
	reason := state.Reason{Code: plan.ReasonAdopted, Message: "domain " + g.domain.Name}
	j := &draft.Job{
		Op: state.Operation{
			Action: state.Adopt, Instance: b.Address, To: b.Host, Reason: reason, Build: b, Size: b.Size,
		},
		From: -1, To: -1, Occupant: placement.Occupant{Instance: b.Address, Group: g.block.Group, Pool: b.Pool},
	}
	if claim := a.draft.Claims[g.host]; claim != nil {
		j.WaitFor(claim)
	}
	// Its vCPUs and memory count already, as a foreign domain's. Groups and hints must know where it is.
	j.Occupant.Size.DiskMiB = b.Size.DiskMiB
	a.future.Put(g.host.Ordinal, j.Occupant)
	details := []string{"no interruption"}
	for _, o := range b.Found.Obstacles {
		if !slices.Contains(state.StartAbilities(), o.Prevents) {
			details = append(details, o.String())
		}
	}
	if found := a.given.State.RecordedStartObstacles(b).Heeded(g.block); len(found) > 0 {
		a.draft.Warn(plan.Message{Code: plan.CodeAdopted, Address: b.Address, Source: g.block.Source,
			Summary: fmt.Sprintf("%s %s", b.Address, found[0].Lack()), Detail: found.Remedies()})
	}
	a.draft.Add(j, &plan.Change{
		Address: b.Address, Name: b.Address.Short(), Action: plan.ActAdopt, To: b.Host, Reason: reason, Details: details,
	})
}

// build returns the guest as it will be recorded, without its NICs.
func (a *adopter) build(g guest) *state.Instance {
	in, seen := g.block, g.seen
	life, _ := a.given.State.Lives.Get(string(in.Address))
	b := a.given.State.WithFound(&state.Instance{
		Address: in.Address, Stack: a.given.StackOf(in.Address), UUID: g.domain.UUID, Incarnation: life + 1,
		Generation: 1, Phase: state.Building, Domain: g.domain.Name, Name: in.Name, Host: g.host.Address(),
		Size: state.Size{VCPUs: g.domain.VCPUs, MemoryMiB: g.domain.MemoryMiB}, Flavor: in.Flavor,
		VirtType: seen.VirtType, Arch: seen.Arch, Machine: seen.Machine, CPU: seen.CPU,
		Stopped: in.State == spec.Stopped, TrashRetention: in.TrashRetention, ShutdownTimeout: in.ShutdownTimeout,
	}, &seen.Found, seen.Disks)
	if root := fleet.RootDisk(b); root != nil && !root.Borrowed {
		b.Size.DiskMiB = (root.Bytes + mib - 1) / mib
	}
	return b
}

// warn names the tools that may go on managing a guest, and says when its host is about to lose it.
func (a *adopter) warn(g guest) {
	in := g.block
	for _, m := range g.seen.Managers {
		if m.Name == spec.Nova {
			a.draft.Warn(plan.Message{Code: plan.CodeAdopted, Address: in.Address, Source: in.Source,
				Summary: fmt.Sprintf("%s comes from %s without its security groups", in.Address, m.Name),
				Detail:  spec.NotCarriedFromNova()})
		} else if m.Advice != "" {
			a.draft.Warn(plan.Message{Code: plan.CodeAdopted, Address: in.Address, Source: in.Source,
				Summary: fmt.Sprintf("%s has the mark of %s", in.Address, m.Name), Detail: []string{m.Advice}})
		}
	}
	if a.hosts.IsDraining(g.host.Address()) {
		a.draft.Warn(plan.Message{Code: plan.CodeAdopted, Address: in.Address, Source: in.Source,
			Summary: fmt.Sprintf("%s is adopted on %s, which is draining%s: the next apply moves it",
				in.Address, g.host.Name(), draft.At(g.host.Spec.ModeAt))})
	}
}
