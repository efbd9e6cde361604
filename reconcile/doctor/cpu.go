package doctor

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/compat"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/timed"
	"github.com/novaplan/novaplan/reconcile/observe/baseline"
	"github.com/novaplan/novaplan/spec"
)

// separateAdvice is the fix for hosts that can't take each other's guests.
const separateAdvice = "keep room for a drain among the hosts of each kind, and give each kind a zone of its own"

// checkPlatforms checks that the hosts of each zone can take each other's guests, and have the hardware for their own.
func (c *checker) checkPlatforms(ctx context.Context) []planner.Check {
	blocks := map[spec.Address]*spec.Host{}
	var zones []spec.Address
	for i := range c.Spec.Hosts {
		s := &c.Spec.Hosts[i]
		blocks[s.Address] = s
		if !slices.Contains(zones, s.Zone) {
			zones = append(zones, s.Zone)
		}
	}
	var checks []planner.Check
	for _, zone := range zones {
		groups := compat.Groups(c.Spec, zone, func(address spec.Address) *state.Inventory {
			if blocks[address].Zone != zone {
				return nil
			}
			return c.inventory(address)
		})
		for i, g := range groups {
			// One host stands for all of its architecture and vendor.
			if slices.ContainsFunc(groups[:i], func(o compat.Group) bool {
				return o.Arch == g.Arch && o.KVM == g.KVM && o.Vendor == g.Vendor
			}) {
				continue
			}
			if g.KVM {
				checks = append(checks, c.checkCPUBaseline(ctx, blocks, g, groups))
			}
			checks = append(checks, checkCommonMachine(blocks, g, groups)...)
		}
	}
	return slices.Concat(checks, c.checkGuestMachines(), c.checkHardware())
}

// inventory returns the observed inventory of a host, or nil if it doesn't answer.
func (c *checker) inventory(address spec.Address) *state.Inventory {
	if c.Observed != nil {
		if seen := c.Observed.Hosts[address]; seen != nil && seen.Reachable {
			return &seen.Inventory
		}
	}
	return nil
}

// checkCPUBaseline computes the CPU of a new guest on origin, and reports the hosts of the zone that it doesn't fit.
func (c *checker) checkCPUBaseline(
	ctx context.Context, blocks map[spec.Address]*spec.Host, origin compat.Group, zone []compat.Group,
) planner.Check {
	const name = "cpu baseline"
	s := blocks[origin.Members[0]]
	req := baseline.Request{Origin: origin.Host, Destinations: compat.Destinations(origin.Host, zone)}
	req.Connect = func(ctx context.Context, address spec.Address) (hypervisor.Host, error) {
		h, err := c.hosts.Connect(ctx, blocks[address])
		return timed.Wrap(h, timed.Limits{}), err
	}
	var got baseline.Result
	var err error
	req.Host, err = req.Connect(ctx, s.Address)
	if err == nil {
		got, err = baseline.CPU(ctx, req)
	}
	if err != nil {
		return c.unlessUnanswered(err, newCheck(s, name, planner.CheckWarning, err.Error(), ""))
	}
	var apart []string
	for _, e := range got.Excluded {
		apart = append(apart, fmt.Sprintf("%s (%s)", nameHosts(blocks, e.Hosts), e.Reason))
	}
	hosts := 0
	for _, g := range zone {
		switch {
		case !g.KVM || g.Arch != origin.Arch:
		case g.Vendor == origin.Vendor:
			hosts += len(g.Members)
		default:
			apart = append(apart, fmt.Sprintf("%s (%s)", nameHosts(blocks, g.Members), cmp.Or(g.Vendor, "no vendor")))
		}
	}
	if len(apart) > 0 {
		return newCheck(s, name, planner.CheckWarning, "its guests can't move to "+strings.Join(apart, ", "),
			separateAdvice)
	}
	return newCheck(s, name, planner.CheckOK, fmt.Sprintf("%d %s hosts have a CPU in common", hosts, origin.Arch), "")
}

// checkCommonMachine reports the hosts of the zone that don't know the machine type of a new guest on origin.
func checkCommonMachine(blocks map[spec.Address]*spec.Host, origin compat.Group, zone []compat.Group) []planner.Check {
	destinations := compat.Destinations(origin.Host, zone)
	machine := compat.CommonMachine(origin.Host, destinations, "")
	var apart []spec.Address
	for _, g := range destinations {
		if g.MachineTypes.Lacks(machine) {
			apart = append(apart, g.Members...)
		}
	}
	if len(apart) == 0 {
		return nil
	}
	return []planner.Check{newCheck(blocks[origin.Members[0]], "machine type", planner.CheckWarning,
		fmt.Sprintf("its guests get %s and can't move to %s", machine, nameHosts(blocks, apart)), separateAdvice)}
}

func nameHosts(blocks map[spec.Address]*spec.Host, hosts []spec.Address) string {
	return phrase.AndMore(blocks[hosts[0]].Name, len(hosts)-1)
}
